#!/usr/bin/env python3
"""Compares the API that the documentation shows with its listing in tests/data/api.txt.

Run `cargo doc --no-deps --all-features` first. With --update, this rewrites the listing.
"""

import difflib
import html
import os
import re
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
DOCS = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "doc"
LISTING = ROOT / "tests/data/api.txt"
# Users reach `builtin` and `search` only through the other crates.
PARTS = ["campaign", "checker", "harness", "nemesis", "report", "simulator", "stores", "systems"]
CRATES = ["rashomon", *(f"rashomon_{part}" for part in PARTS)]
MAX_ITEMS = 350


def plain(markup: str) -> str:
    """Returns the text of a declaration, on one line."""
    markup = re.sub(r"<summary.*?</summary>|<a href=\"#\" class=\"tooltip\".*?</a>", "", markup, flags=re.S)
    text = " ".join(html.unescape(re.sub(r"<[^>]*>", "", markup.replace("<div", " <div"))).split())
    return text.replace("( ", "(").replace(", )", ")").replace(", }", " }")


def items(directory: Path) -> Iterator[str]:
    """Yields the modules, items and inherent methods that the module in `directory` links to."""
    module = "::".join(directory.relative_to(DOCS).parts)
    index = (directory / "index.html").read_text()
    for path in re.findall(r'<dt[^>]*><code>(pub use .*?)</code>', index):
        yield f"{module}: {plain(path)}"
    for link in re.findall(r'<dt[^>]*><a class="\w+" href="([^"]+)"', index):
        if link.endswith("/index.html"):
            yield f"{module}: pub mod {link.split('/')[0]}"
            yield from items(directory / link.split("/")[0])
            continue
        page = (directory / link).read_text()
        declaration = re.findall(r'<pre class="rust item-decl">(.*?)</pre>', page, flags=re.S)[0]
        yield f"{module}: {plain(declaration)}"
        inherent = page.partition('<div id="implementations-list">')[2].partition('class="section-header"')[0]
        for method in re.findall(r'<h4 class="code-header">(.*?)</h4>', inherent, flags=re.S):
            yield f"{module}::{link.split('.')[1]}: {plain(method)}"


def main() -> int:
    lines = sorted(f"{item}\n" for crate in CRATES for item in items(DOCS / crate))
    counts = Counter(line.split(":")[0] for line in lines)
    print(f"{len(lines)} visible items:", ", ".join(f"{crate} {counts[crate]}" for crate in CRATES))
    if sys.argv[1:] == ["--update"]:
        LISTING.write_text("".join(lines))
    changes = list(difflib.unified_diff(LISTING.read_text().splitlines(keepends=True), lines, n=0))
    if changes:
        print(*changes, sep="", file=sys.stderr)
        print("error: the API has changed; say so in CHANGELOG.md, and run .ci/api.py --update", file=sys.stderr)
    if len(lines) > MAX_ITEMS:
        print(f"error: over {MAX_ITEMS} items are visible; move the others into `internal`", file=sys.stderr)
    return int(bool(changes) or len(lines) > MAX_ITEMS)


if __name__ == "__main__":
    sys.exit(main())
