"""Builds the programs in this directory, and records how they fail.

Usage: record.py DIRECTORY SOURCE...

Each program takes the name of a failure, whose first word says what it is:

- `runtime`: an error that no program raises on purpose;
- `reported`: a stop that reports a real I/O error;
- `unfamiliar`: any other stop.

DIRECTORY/SOURCE.txt gets each failure's output after the line `#### NAME WAIT_STATUS`. The tests in
systems/src/cluster/monitor/program_tests.rs read these files. The exit status is 77 if a toolchain is missing.
"""

import os
import re
import resource
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

# The command that builds each source, and the command that runs it.
COMMANDS = {
    "fail.go": (["go", "build", "-trimpath", "-o", "fail", "fail.go"], ["./fail"]),
    "fail.rs": ([os.environ.get("RUSTC", "rustc"), "--edition", "2021", "fail.rs"], ["./fail"]),
    "fail.py": ([], [sys.executable, "-I", "-S", "fail.py"]),
    "fail.js": ([], ["node", "fail.js"]),
    "Fail.java": (["javac", "-J-Xmx256m", "Fail.java"], ["java", "-Xmx64m", "-cp", ".", "Fail"]),
    "fail.c": (["cc", "-w", "-o", "fail", "fail.c"], ["./fail"]),
    "sanitized.cpp": (["c++", "-w", "-fsanitize=address", "-o", "fail", "sanitized.cpp"], ["./fail"]),
    "fail.escript": ([], ["escript", "fail.escript"]),
}
MISSING_TOOLCHAIN = 77
# With its trap handler, `fetch` reserves more memory than a limited process may. Node.js 18 lacks this option.
NO_TRAP_HANDLER = "--disable-wasm-trap-handler"


def record(source, directory):
    build, run = COMMANDS[source]
    if not shutil.which((build or run)[0]):
        print(f"`{(build or run)[0]}` is not installed", file=sys.stderr)
        sys.exit(MISSING_TOOLCHAIN)
    if run[0] == "node" and NO_TRAP_HANDLER in subprocess.check_output(["node", "--help"], text=True):
        run = ["node", NO_TRAP_HANDLER, *run[1:]]
    text = Path(shutil.copy(Path(__file__).with_name(source), directory)).read_text()
    if build:
        subprocess.run(build, cwd=directory, check=True)
    environment = {"PATH": os.environ["PATH"], "HOME": directory}
    for name in re.findall(r'"((?:runtime|reported|unfamiliar)-[a-z-]+)"', text):
        ended = subprocess.run(
            [*run, name], cwd=directory, env=environment, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        )
        status = ended.returncode << 8 if ended.returncode >= 0 else -ended.returncode
        output = ended.stdout.replace(directory, "/src").replace(sys.base_prefix, "/usr")
        yield f"#### {name} {status}\n{output}"


def main():
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    for source in sys.argv[2:]:
        with tempfile.TemporaryDirectory() as directory:
            recording = "".join(record(source, os.path.realpath(directory)))
        Path(sys.argv[1], f"{source}.txt").write_text(recording)


if __name__ == "__main__":
    main()
