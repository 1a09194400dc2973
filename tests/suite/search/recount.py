"""Recomputes the figures that `rashomon compare -v` printed for a register workload, from histories and plans alone.

Usage: recount.py OUTPUT DIRECTORY...

OUTPUT is a file with the printed text. Each DIRECTORY is a comparison that saved the runs of one of its seeds. Prints
every disagreement, and exits with 1 if there is one. An unknown row or column is a disagreement.

Two figures are only bounded: k-atomicity, which has no simple algorithm, and the final convergence, whose probes are
not in the history, but which lasts at least as long as the final reads. Guarantees and the PACELC class are verdicts,
and are not recomputed.
"""

import json
import re
import sys
from bisect import bisect_left, insort
from collections import Counter, defaultdict
from dataclasses import dataclass
from itertools import pairwise, permutations
from math import floor, inf
from pathlib import Path

SECOND = 10**9
WARM_UP = SECOND
DASH = "\N{EN DASH}"
UNITS = {"s": SECOND, "ms": 10**6, "µs": 10**3}
QUANTILES = {"median": 50, "p99": 99, "maximum": 100}
ANOMALIES = ["stale read", "missed own write", "backward read", "lost write", "lost update"]
# The row of the second table that each column of the first repeats.
COLUMNS = {
    "consistency/in faults": "Availability during faults",
    "during faults/reads": "Availability during faults/reads",
    "during faults/writes": "Availability during faults/writes",
    "majority side/reads": "During faults, on the majority side/reads",
    "majority side/writes": "During faults, on the majority side/writes",
    "minority side/reads": "During faults, on the minority side/reads",
    "minority side/writes": "During faults, on the minority side/writes",
    "latency/median": "Latency before faults, median",
    "latency/p99": "Latency before faults, p99",
    "stale reads/share": "Stale reads",
    "stale reads/max age": "max age",
}


@dataclass
class Operation:
    """An operation, with times in nanoseconds. `value` was read or written, and `old` is what a `cas` expected."""

    f: str
    key: str
    start: float
    end: float = inf
    value: int | None = None
    old: int | None = None
    process: int = -1
    node: str = ""
    outcome: str = "info"
    served: bool = False
    final: bool = False


@dataclass
class Fault:
    """A fault, whose `text` is its step with the nodes resolved, such as `cut n1 | n2, n3`."""

    text: str
    start: float
    end: float = inf

    def is_partition(self):
        return self.text.startswith(("cut ", "hold "))

    def minority(self, nodes):
        """Returns the nodes that cannot exchange messages with a majority of the `nodes`, including themselves."""
        unreachable = defaultdict(set)
        for cut in self.text.split(" and "):
            groups = [re.findall(r"n\d+", group) for group in re.split(r"\||->", cut)]
            for own, other in permutations(groups, 2):
                for node in own:
                    unreachable[node].update(other)
        return [node for node, others in unreachable.items() if 2 * len(others) >= nodes]


@dataclass
class Bounds:
    low: float
    high: float


def read_history(path):
    """Returns the operations and the faults."""
    operations, faults, pending, final = [], {}, {}, False
    for event in map(json.loads, path.read_text("utf-8").splitlines()):
        process, f, value, time = event["process"], event["f"], event.get("value"), event["time"]
        if process == "monitor":
            final |= f == "final-reads"
        elif process == "nemesis":
            if f == "heal":
                faults[value["fault"]].end = time
            elif f != "bite":
                faults[value["fault"]] = Fault(value["done"], time)
        elif event["type"] == "invoke":
            old, new = value if f == "cas" else (None, value)
            pending[process] = Operation(f, event["key"], time, inf, new, old, process, event["node"], final=final)
            operations.append(pending[process])
        else:
            op = pending.pop(process)
            op.end, op.outcome = time, event["type"]
            op.served = op.outcome == "ok" or event.get("error", "").startswith("mismatch")
            if f == "read":
                op.value = value
    return operations, list(faults.values())


def setting(plan, name):
    return float(re.search(rf"^{name} (?:= )?(\S+)", plan, re.M)[1])


def requests_of(plan, operations):
    """Returns an operation for each planned request, sent or not, with its client's home node as its `node`."""
    nodes, pool = int(setting(plan, "nodes")), int(setting(plan, "pool"))
    sent = defaultdict(list)
    for op in operations:
        if not op.final:
            sent[op.process % pool % nodes, op.f, op.key, None if op.f == "read" else op.value].append(op)
    requests = []
    for at, client, f, key, values in reversed(re.findall(r"^at (\S+)s client (\d+) (\w+) (\w+)(.*)", plan, re.M)):
        due, home = round(float(at) * SECOND), int(client) % nodes
        alike = sent[home, f, key, int(values.split()[-1]) if values else None]
        op = alike.pop() if alike and alike[-1].start >= due else Operation(f, key, due, due, outcome="not sent")
        op.node = f"n{home + 1}"
        requests.append(op)
    assert not any(sent.values()), "the history has operations that were not planned"
    return requests


def side_of(op, faults, nodes):
    for fault in faults:
        is_after_healing = op.served and op.end > fault.end
        if fault.is_partition() and fault.start <= op.start < fault.end and not is_after_healing:
            return "the minority side" if op.node in fault.minority(nodes) else "the majority side"
    return "neither side"


def measure_requests(samples, plan, operations, faults):
    """Adds the requests of each phase and side, and the recovery times, to `samples`."""
    requests = samples["requests"] = requests_of(plan, operations)
    nodes, end = setting(plan, "nodes"), setting(plan, "time_limit_s") * SECOND
    samples["seconds"] = [(end - WARM_UP) / SECOND]
    for op in requests:
        if all(op.end < fault.start for fault in faults):
            samples["before faults"].append(op)
        elif not any(op.start < fault.end and fault.start <= op.end for fault in faults):
            samples["after faults"].append(op)
        elif op.f != "cas":
            samples["during faults"].append(op)
            if "client_links = true" in plan:
                samples[f"on {side_of(op, faults, nodes)}"].append(op)
    for fault in faults:
        affected = fault.minority(nodes) or re.findall(r"n\d+", fault.text)
        responses = [op.end for op in requests if op.served and op.node in affected and op.start >= fault.end]
        if any(op.outcome != "not sent" and op.node in affected and op.start >= fault.end for op in requests):
            samples["recovery"].append(min(responses, default=inf) - fault.end)
    finals = [op for op in operations if op.final]
    samples["final reads"] = [(max(op.end for op in finals) - finals[0].start) // 10**6 * 10**6]


def is_atomic(writes, reads, delta):
    """Gibbons and Korach's test for a register with unique values, with every read invoked `delta` earlier.

    No write can come between a compare-and-set and the value that it replaced, so such a chain forms one zone.
    """
    first_end = {value: write.end for value, write in writes.items()}
    last_start = {value: write.start for value, write in writes.items()}
    for read in reads:
        first_end[read.value] = min(first_end[read.value], read.end)
        last_start[read.value] = max(last_start[read.value], read.start - delta)
    zones, replaced = [], set()
    # Planned values increase, so each chain is merged from its end.
    for write in sorted(writes.values(), key=lambda write: write.value or 0, reverse=True):
        end, start = first_end[write.value], last_start[write.value]
        if write.f == "write":
            insort(zones, (end, start))
        elif end < inf:
            if write.old in replaced or end < last_start[write.old]:
                return False
            replaced.add(write.old)
            first_end[write.old] = min(first_end[write.old], end)
            last_start[write.old] = max(last_start[write.old], start)
    forward = [(end, start) for end, start in zones if end < start]
    if any(later[0] < earlier[1] for earlier, later in pairwise(forward)):
        return False
    return not any(low < start and end < high for end, start in zones if start <= end for low, high in forward)


def measure_key(samples, operations):
    """Adds the staleness and the anomalies of one key's `operations` to `samples`."""
    reads = [op for op in operations if op.f == "read" and op.outcome == "ok"]
    acknowledged = [op for op in operations if op.f != "read" and op.outcome == "ok"]
    writes = {None: Operation("write", "", -inf, -1)} | {op.value: op for op in acknowledged}
    for op in operations:
        if op.f != "read" and op.outcome == "info":
            writes[op.value] = Operation(op.f, op.key, op.start, inf, op.value, op.old)

    def is_older(value, other):
        return writes[value].end < writes[other].start

    seen = defaultdict(set)
    for read in (read for read in reads if not read.final):
        missed = [write for write in acknowledged if write.end < read.start and is_older(read.value, write.value)]
        samples["writes"].append(len(missed))
        samples["time"].append(max((read.start - write.end for write in missed), default=0))
        samples["stale read"].append(bool(missed))
        samples["missed own write"].append(any(write.process == read.process for write in missed))
        samples["backward read"].append(any(is_older(read.value, value) for value in seen[read.process]))
        seen[read.process].add(read.value)
    if finals := {read.value for read in reads if read.final}:
        samples["lost write"] += [all(is_older(value, write.value) for value in finals) for write in acknowledged]
    swaps = [op for op in acknowledged if op.f == "cas"]
    samples["lost update"] += [count - 1 for count in Counter(op.old for op in swaps).values()]
    samples["delta"].append(bisect_left(range(1000 * SECOND), True, key=lambda ns: is_atomic(writes, reads, ns)))
    samples["versions"].append(len(writes))


def measure(directory):
    """Returns the lists of samples of the run in `directory`, by name."""
    operations, faults = read_history(directory / "history.jsonl")
    samples = defaultdict(list)
    for key in {op.key for op in operations}:
        measure_key(samples, [op for op in operations if op.key == key])
    if not directory.name.endswith("-contention"):
        measure_requests(samples, (directory / "plan.toml").read_text("utf-8"), operations, faults)
    if (contention := Path(f"{directory}-contention")).exists():
        contended = measure(contention)
        samples.update({name: contended[name] for name in ANOMALIES})
    return samples


def quantile(values, percent):
    """Returns the nearest-rank quantile, or `None` without values."""
    return sorted(values)[(len(values) * percent + 99) // 100 - 1] if values else None


def duration(ns):
    if not ns:
        return DASH if ns is None else "0"
    if ns < 10**6:
        return f"{ns / 10**3:.0f} µs"
    return f"{ns / 10**6:.1f} ms" if ns < SECOND else f"{ns / SECOND:.2f} s"


def share(part, whole, round_up=False):
    if not whole:
        return DASH
    tenths = (1000 * part + (whole - 1 if round_up else 0)) // whole
    text = "100 %" if tenths == 1000 else "none" if round_up and not part else f"{tenths / 10:.1f} %"
    return f"{text} ({part:,} of {whole:,})"


def figures(samples):
    """Returns the text, or the bounds, of every figure, by the name of its row."""
    rows = {name: f"{sum(samples[name]):,}" for name in ANOMALIES}
    sides = ["on the majority side", "on the minority side", "on neither side"]
    for group in ["before faults", "during faults", "after faults", *sides]:
        name = f"During faults, {group}" if group in sides else f"Availability {group}"
        for suffix, functions in {"": ["read", "write", "cas"], "/reads": ["read"], "/writes": ["write"]}.items():
            served = [op.served for op in samples[group] if op.f in functions]
            rows[name + suffix] = share(sum(served), len(served))
        latencies = [op.end - op.start for op in samples[group] if op.served]
        for label, percent in QUANTILES.items():
            rows[f"Latency {group}, {label}"] = duration(quantile(latencies, percent))
    for label, percent in QUANTILES.items():
        rows[f"All reads, time behind, {label}"] = duration(quantile(samples["time"], percent))
        rows[f"All reads, writes behind, {label}"] = f"{quantile(samples['writes'], percent):,}"
    requests, delta = samples["requests"], max(samples["delta"])
    # A read that missed n writes needs k > n. No read is further behind than its key's initial value.
    k = Bounds(max(2, 1 + max(samples["writes"])), max(samples["versions"])) if delta else Bounds(1, 1)
    never = samples["recovery"].count(inf)
    recovery = f"never ({never}\N{MULTIPLICATION SIGN})" if never else duration(max(samples["recovery"], default=None))
    rate = sum(op.served for op in requests) / sum(samples["seconds"])
    return rows | {
        # Halves are rounded up, whereas Python would round them to an even number.
        "Responses per second": f"{floor(rate + 0.5):,}",
        "Requests not sent (clients busy)": f"{sum(op.outcome == 'not sent' for op in requests):,}",
        "Longest recovery from a fault": recovery,
        "Longest final convergence": Bounds(number(duration(max(samples["final reads"]))), inf),
        "Stale reads": share(sum(map(bool, samples["writes"])), len(samples["writes"]), round_up=True),
        "max age": duration(max(samples["time"]) or None),
        "k-atomicity (writes)": k,
        "Δ-atomicity (time)": duration(delta),
    }


def number(text):
    """Returns the value of a printed figure, in nanoseconds if it is a time."""
    found = re.match(r"([\d.]+) ?(\w*)", text.replace(",", ""))
    return float(found[1]) * UNITS.get(found[2], 1) if found else inf if text.startswith("never") else 0


def recount(runs):
    """Returns a store's figures, keyed by row and by `all` for the pooled `runs`, or `from` or `to` for their range."""
    pooled = defaultdict(list)
    for run in runs:
        for name, values in run.items():
            pooled[name] += values
    singles = [figures(run) for run in runs]
    expected = {}
    for row, figure in figures(pooled).items():
        expected[row, "all"] = figure
        values = [single[row] for single in singles if single[row] != DASH or row == "max age"]
        for part, choose in ("from", min), ("to", max):
            if isinstance(figure, Bounds):
                expected[row, part] = Bounds(choose(one.low for one in values), choose(one.high for one in values))
            else:
                expected[row, part] = choose(values, key=number, default=DASH)
    return expected


def cells(line):
    """Returns the cells of a table's line, by their positions and without the marks of warnings."""
    return {cell.start(): cell[0].replace(" !", "") for cell in re.finditer(r"\S+( \S+)*", line)}


def printed_figures(text):
    """Yields the store, row, part of the range and text of every printed figure."""
    blocks = [block.splitlines() for block in text.split("\n\n")]
    groups, headings, *lines = map(cells, next(block for block in blocks if block[1].startswith("store ")))
    stores = []
    for line in lines:
        if 0 in line:
            stores.append(line[0])
        for position, heading in list(headings.items())[3:]:
            column = f"{groups[max(start for start in groups if start <= position)]}/{heading}"
            yield stores[-1], COLUMNS.get(column, column), line.get(2, "all"), line[position]

    row = ""
    for line in next(block for block in blocks if block[-1].startswith("PACELC  "))[:-1]:
        label, *values = cells(line).values()
        if label != "range":
            row = f"{row.split('/')[0]}/{label[2:]}" if label.startswith(DASH) else label
        for store, value in zip(stores, values, strict=True):
            if label == "range":
                yield store, row, "from", value.split(" to ")[0]
                yield store, row, "to", value.split(" to ")[-1]
            else:
                yield store, row, "all", value

    section = "".join(re.findall(r"^anomalies( .*\n(?: .*\n)*)", text, re.M))
    for store in stores:
        line = "".join(re.findall(rf"^ +{re.escape(store)}(?: under contention)?: (.*)", section, re.M))
        counts = re.findall(r"(\d[\d,]*) ([a-z ]+?)s?(?: \((\S+)(?: to (\S+))? per run\))?(?:[,;] |$)", line)
        for count, name, low, high in counts:
            yield store, name, "all", count
            if low:
                yield store, name, "from", low
                yield store, name, "to", high or low
        for name in set(ANOMALIES) - {name for _, name, _, _ in counts}:
            yield store, name, "all", "0"


def main(output, *directories):
    runs = defaultdict(list)
    for directory in directories:
        for plan in Path(directory).glob("*/plan.toml"):
            if not plan.parent.name.endswith("-contention"):
                runs[re.search(r'^store = "(.*)"', plan.read_text("utf-8"), re.M)[1]].append(measure(plan.parent))
    expected = {store: recount(measured) for store, measured in runs.items()}
    tally = Counter()
    for store, row, part, printed in printed_figures(Path(output).read_text("utf-8")):
        figure = expected[store].get((row, part), "no such row")
        if isinstance(figure, Bounds):
            result = "bounded" if figure.low <= number(printed) <= figure.high else "wrong"
        else:
            result = "exact" if printed in (figure, figure.split(" (")[0]) else "wrong"
        tally[result] += 1
        if result == "wrong":
            print(f"{store}: {row} ({part}): printed {printed}, recounted {figure}")
    print(f"{tally['wrong']} figures differ, {tally['exact']} agree, and {tally['bounded']} were only bounded")
    return 1 if tally["wrong"] else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
