#!/usr/bin/env python3
"""Compares the figures of `rashomon compare --sim` with those of real processes. Run it on idle cores.

Exits with 1 if an availability differs by over 5 points, or the share of stale reads by over 3. Simulated latency is a
model, so it is printed but not checked.
"""

import argparse
import json
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from typing import Any

STORES = ["raft", "paxos", "eventual", "eventual:r=3,w=3"]
# The largest accepted differences, in percentage points.
AVAILABILITY_TOLERANCE = 5
STALE_TOLERANCE = 3


@dataclass
class Figure:
    """A cell of the table. `percent` is missing if nothing was measured, and `tolerance` if nothing is checked."""

    text: str = "not measured"
    percent: float | None = None
    tolerance: int | None = None

    def agrees_with(self, other: "Figure") -> bool:
        if self.tolerance is None:
            return True
        if self.percent is None or other.percent is None:
            return False
        return abs(self.percent - other.percent) <= self.tolerance


def share(part: int, whole: int, tolerance: int, round_up: bool = False) -> Figure:
    """Returns `part` of `whole`, with its text rounded as `compare` rounds it."""
    if not whole:
        return Figure(tolerance=tolerance)
    tenths = (1000 * part + (whole - 1 if round_up else 0)) // whole
    return Figure("100 %" if tenths == 1000 else f"{tenths / 10:.1f} %", 100 * part / whole, tolerance)


def figures(store: dict[str, Any]) -> dict[str, Figure]:
    """Returns the figures of one entry of `standings`, by column."""
    row = {}
    for side in ("majority", "minority"):
        for kind in ("reads", "writes"):
            requests = store[kind][side]
            row[f"{side.capitalize()} {kind}"] = share(requests["answered"], requests["due"], AVAILABILITY_TOLERANCE)
    row["Stale reads"] = share(store["age"]["stale"], store["age"]["reads"], STALE_TOLERANCE, round_up=True)
    latency = store["cost"]["before"].get("latency")
    row["Median latency"] = Figure(f"{latency['p50_ns'] / 1e6:.1f} ms") if latency else Figure()
    return row


def compare(command: list[str]) -> list[dict[str, Figure]]:
    """Runs a comparison, prints its warnings, and returns each store's figures."""
    run = subprocess.run(command, stdout=subprocess.PIPE, check=False)
    if not run.stdout:
        sys.exit(f"{' '.join(command)} exited with {run.returncode}")
    comparison = json.loads(run.stdout)
    for store in comparison["standings"]:
        warnings = [warning["message"] for warning in store.get("warnings", [])]
        if store["verdict"] != "valid":
            warnings.append(f"{store['verdict']}: {store['why']}")
        for warning in warnings:
            print(f"warning: {store['name']}, {comparison['manner']}: {warning}", file=sys.stderr)
    return [figures(store) for store in comparison["standings"]]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="path to a release build of rashomon")
    parser.add_argument("--seeds", default="1..5", help="range of seeds (default: %(default)s)")
    parser.add_argument("--time-limit", help="duration of each run, such as 5s for a trial")
    parser.add_argument("--rate", help="requests per second")
    parser.add_argument("--out", help="directory in which to keep the runs (default: delete them)")
    options = parser.parse_args()

    command = [options.binary, "compare", *STORES, "--workload", "register", "--seeds", options.seeds, "--json"]
    if options.time_limit:
        command += ["--time-limit", options.time_limit]
    if options.rate:
        command += ["--rate", options.rate]
    with tempfile.TemporaryDirectory() as temporary:
        command += ["--out", options.out or temporary]
        live_rows, simulated_rows = compare(command), compare([*command, "--sim"])

    columns = list(live_rows[0])
    print(f"| Store | Runs | {' | '.join(columns)} |\n|---|---|{'--:|' * len(columns)}")
    differences = []
    for store, live, simulated in zip(STORES, live_rows, simulated_rows, strict=True):
        print(f"| `{store}` | live | {' | '.join(figure.text for figure in live.values())} |")
        print(f"| | simulated | {' | '.join(figure.text for figure in simulated.values())} |")
        for column in columns:
            if not live[column].agrees_with(simulated[column]):
                differences.append(f"{store}, {column}: {live[column].text} live, {simulated[column].text} simulated")
    for difference in differences:
        print(f"outside the tolerance: {difference}", file=sys.stderr)
    return 1 if differences else 0


if __name__ == "__main__":
    sys.exit(main())
