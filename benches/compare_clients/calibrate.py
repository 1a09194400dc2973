#!/usr/bin/env python3
"""Compares a reference store with itself: over HTTP, through a client program that is slow to start, and by SQL.

Prints a Markdown table. Fails if a figure misses the store's property, or depends on how the store is reached.
"""

import argparse
import json
import math
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any

PARTITION_S = 6
SCHEDULE = f"at 5s cut n1 | rest for {PARTITION_S}s"
# The largest differences: in points of availability, and between latencies.
POINTS_MAX = 3
LATENCY_ERROR_S = 0.01
# The rate up to which the default pool of client programs must suffice.
PROGRAM_RATE_MAX = 30
INTERFACES = {
    "http": """fail = ["429"]
read = { request = "GET /{key}", nil = ["404"] }
write = { request = "PUT /{key}", body = "{value}" }
cas = { request = "POST /{key}", body = "[{old}, {new}]", mismatch = ["409"] }""",
    "program": 'client = "python3 slow_client.py {address} 0.2"',
    "sql": 'sql = "postgres://postgres@{address}/postgres?sslmode=disable"',
}


@dataclass(frozen=True)
class Store:
    """The options of `reference_node.py`, and the rates at which to compare it."""

    name: str
    delay: float = 0
    latency: float = 0
    refuses_every: int = 0
    minority: str = "refuses"
    rates: tuple[int, ...] = (30, 200)

    def file(self, interface: str) -> str:
        options = f"--delay {self.delay} --latency {self.latency} --refuses-every {self.refuses_every}"
        start = f"python3 reference_node.py {{number}} {{nodes}} {options} --minority {self.minority}"
        claim = 'guarantees = "convergence"\nclocks = "50ms"' if self.delay else 'guarantees = "linearizable"'
        return f'start = "{start}"\n{claim}\n{INTERFACES[interface]}\n'


STORES = [
    Store("lags 0.3 s", delay=0.3),
    Store("lags 1.5 s, answers in 20 ms", delay=1.5, latency=0.02, rates=(200,)),
    Store("linearizable"),
    Store("linearizable, refuses 1 in 10", refuses_every=10, rates=(200,)),
    # Every request on the minority side times out, which 40 client programs sustain only at a low rate.
    Store("linearizable, minority blocks", minority="blocks", rates=(19,)),
]


@dataclass(frozen=True)
class Figures:
    """What a comparison shows of one interface. Times are in seconds."""

    observed: str
    majority: float
    minority: float
    latency: float
    lag: float
    lag_in_faults: float


def compare(binary: Path, store: Store, rate: int, seed: int) -> dict[str, Figures]:
    with tempfile.TemporaryDirectory() as directory:
        for script in ("reference_node.py", "protocols.py", "slow_client.py"):
            shutil.copy(Path(__file__).with_name(script), directory)
        for interface in INTERFACES:
            Path(directory, f"{interface}.toml").write_text(store.file(interface), "utf-8")
        command = [str(binary), "compare", *(f"{interface}.toml" for interface in INTERFACES), "--json"]
        command += ["--nodes", "3", "--seed", str(seed), "--rate", str(rate)]
        # A schedule fixes the sides, but leaves out the contention run, which decides `observed`.
        measured, contended = (
            subprocess.run(command + options, cwd=directory, capture_output=True, text=True, check=False)
            for options in (["--schedule", SCHEDULE], ["--time-limit", "7s"])
        )
    for run in (measured, contended):
        if run.returncode != 0:
            sys.exit(run.stderr)
    figures = {}
    for interface, standing in zip(INTERFACES, json.loads(measured.stdout)["standings"], strict=True):
        row = next(line for line in contended.stderr.splitlines() if line.startswith(f"{interface}.toml "))
        figures[interface] = figures_of(standing, observed=row.split()[1])
    return figures


def figures_of(standing: dict[str, Any], observed: str) -> Figures:
    cost, visibility = standing["cost"], standing["visibility"]
    return Figures(
        observed=observed,
        majority=100 * cost["majority"].get("availability", float("nan")),
        minority=100 * cost["minority"].get("availability", float("nan")),
        latency=cost["before"]["latency"]["p50_ns"] / 1e9,
        lag=visibility["median_lag"]["ns"] / 1e9,
        lag_in_faults=visibility["worst_lag_in_faults"]["ns"] / 1e9,
    )


def misses(store: Store, own: Figures, over_http: Figures, may_lack_clients: bool) -> list[str]:
    """Returns the names of the figures in `own` that are wrong. A pool that falls short gives no availability."""
    is_linearizable = store.delay == 0
    # The last write before the cut waits for the delay and the partition.
    lag_in_faults = 0 if is_linearizable else PARTITION_S + store.delay
    is_right = {
        "observed": own.observed == ("linearizable" if is_linearizable else "convergence"),
        "majority": abs(own.majority - over_http.majority) <= POINTS_MAX,
        "minority": abs(own.minority - (0 if is_linearizable else 100)) <= POINTS_MAX
        or (may_lack_clients and math.isnan(own.minority)),
        "latency": abs(own.latency - store.latency) <= LATENCY_ERROR_S,
        "lag": abs(own.lag - store.delay) <= 0.15 * store.delay + 0.1,
        "lag in faults": abs(own.lag_in_faults - lag_in_faults) <= 0.15 * lag_in_faults + 0.1,
    }
    return [figure for figure, right in is_right.items() if not right]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="the path of rashomon, with the client for PostgreSQL")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--only", default="", help="run only the stores with this in their name")
    arguments = parser.parse_args()
    print("| Store | Rate | Interface | Observed | Majority | Minority | Latency | Lag | In faults | Wrong |")
    print("|---|--:|---|---|--:|--:|--:|--:|--:|---|")
    has_missed = False
    for store in (store for store in STORES if arguments.only in store.name):
        for rate in store.rates:
            figures = compare(arguments.binary.resolve(), store, rate, arguments.seed)
            for interface, own in figures.items():
                # Until a node notices the cut, its requests time out.
                may_lack_clients = interface == "program" and store.delay == 0 and rate > PROGRAM_RATE_MAX
                wrong = misses(store, own, figures["http"], may_lack_clients)
                has_missed |= bool(wrong)
                print(
                    f"| {store.name} | {rate} | {interface} | {own.observed} | {own.majority:.1f} % "
                    f"| {own.minority:.1f} % | {own.latency * 1e3:.1f} ms | {own.lag:.2f} s "
                    f"| {own.lag_in_faults:.2f} s | {', '.join(wrong)} |",
                    flush=True,
                )
    return int(has_missed)


if __name__ == "__main__":
    sys.exit(main())
