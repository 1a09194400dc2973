"""Recomputes the figures that `rashomon compare -v` printed, from histories, plans and the probe's logs.

Usage: recount.py RASHOMON OUTPUT DIRECTORY...

RASHOMON is the binary whose `check` command decides the guarantees of each history. OUTPUT is a file with the printed
text. Each DIRECTORY is a comparison that saved the runs of one of its seeds. Prints every disagreement, and exits with
1 if there is one. An unknown row or column is a disagreement.

The age of reads, k-atomicity, Δ-atomicity and the p99 latency before faults are checked in the `comparison.json` of the
first DIRECTORY, which must be the comparison that printed OUTPUT.

k-atomicity has no simple algorithm, so it is only bounded. These figures are not recounted, and are reported as
unchecked:

- the anomalies of counters, transactions and `bank`;
- with deletes, k-atomicity, Δ-atomicity, backward reads, lost writes and lost updates;
- the PACELC class.

The sentences below the tables are ignored. Queues, logs, locks, leases, watches and siblings are not supported.
"""

import json
import re
import subprocess
import sys
import tempfile
from bisect import bisect_left, bisect_right, insort
from collections import Counter, defaultdict
from dataclasses import dataclass
from fractions import Fraction
from itertools import pairwise, permutations, product
from math import floor, inf
from pathlib import Path

SECOND = 10**9
MILLISECOND = 10**6
WARM_UP = SECOND
# The finest resolution of the probe.
RESOLUTION = 100 * MILLISECOND
DASH = "\N{EN DASH}"
UNITS = {"s": SECOND, "ms": 10**6, "µs": 10**3}
QUANTILES = {"median": 50, "p99": 99, "maximum": 100}
ANOMALIES = ["stale read", "missed own write", "backward read", "lost write", "lost update"]
# The rows that may be printed for a workload for which they are not recounted.
OTHER_ANOMALIES = ["write skew", "long fork", "wrong total"]
UNCHECKED = {*ANOMALIES, *OTHER_ANOMALIES, "age.k", "age.delta_ns", "PACELC"}
TRANSACTIONS = {"list-append", "rw-register", "write-skew", "long-fork"}
# The workloads for which replication lag is measured.
PROBED = {"register", "delete", "set"}
# The faults that stop a node.
STOPPING = {"kill", "pause", "stop", "power-loss"}
# The faults that may or may not stop a node: a full, failing or stalled disk, and a lack of memory.
IMPAIRING = {"full-disk", "fsync-failure", "stall", "squeeze"}
# The consistency models that each model directly implies, from docs/consistency.md.
WEAKER_MODELS = {
    "sequential": ["causal-memory", "causal-convergence", "coherence"],
    "causal-memory": ["pram", "causal"],
    "causal-convergence": ["causal"],
    "regular": ["safe"],
}
MODELS = {*WEAKER_MODELS, "pram", "causal", "coherence", "safe"}
# The isolation levels of docs/transactions.md and their prefixes, from the weakest to the strongest.
LEVELS = ["read-uncommitted", "read-committed", "read-atomic", "causal", "prefix", "snapshot-isolation", "serializable"]
PREFIXES = ["", "session-", "strict-"]
ISOLATION = {prefix + level: (LEVELS.index(level), PREFIXES.index(prefix)) for level in LEVELS for prefix in PREFIXES}
# The guarantees that `observed` may name without a claim or a contention run.
TESTED_BY_ANY_LOAD = {"convergence", "no-lost-writes", "no-resurrection", "no-values-from-nowhere", *ISOLATION}
# The printed outcomes of a guarantee. Of several histories, the first outcome in this list counts.
OUTCOMES = ["not met", "undecided", "held", "not tested"]
# The row of the second table that each column of the first repeats.
COLUMNS = {
    "consistency/claimed": "claimed",
    "consistency/observed": "observed",
    "availability/reads": "Availability during faults/reads",
    "availability/writes": "Availability during faults/writes",
    "availability/major": "During faults, on the majority side",
    "availability/minor": "During faults, on the minority side",
    "latency/median": "Latency before faults, median",
    "replication lag/median": "Replication lag without faults, median",
    "replication lag/worst": "Replication lag without faults, worst",
    "replication lag/faults": "Replication lag during faults, worst",
    "time to/agree": "Time to agree after a heal, worst",
}


@dataclass
class Operation:
    """An operation, with times in nanoseconds. `value` was read or written, and `old` is what a `cas` expected."""

    f: str
    key: str
    start: float
    end: float = inf
    value: int | list | dict | None = None
    old: int | None = None
    process: int = -1
    node: str = ""
    outcome: str = "info"
    served: bool = False
    final: bool = False
    # The request as the plan spells it, such as `("txn", "r", "x0")`.
    words: tuple = ()

    def is_read(self):
        return self.f in ("read", "get") or (self.f == "txn" and not {"w", "append"} & set(self.words))


@dataclass
class Fault:
    """A fault, whose `text` is its step with the nodes resolved, such as `cut n1 | n2, n3`."""

    text: str
    start: float
    end: float = inf

    def action(self):
        return self.text.split()[0]

    def nodes(self):
        return set(re.findall(r"n\d+", self.text))

    def is_partition(self):
        return self.action() in ("cut", "hold")

    def links(self):
        """Returns the pairs of nodes, in both orders, between which the fault affects at least one direction."""
        links = set()
        for cut in self.text.split(" and "):
            groups = [re.findall(r"n\d+", group) for group in re.split(r"\||->", cut)]
            for own, other in permutations(groups, 2):
                links.update(product(own, other))
        return links


@dataclass
class Bounds:
    low: float
    high: float


@dataclass
class Delay:
    """A sample of a lag or of a time to agree. Unless its `state` is `complete`, `ns` is a lower bound."""

    ns: int
    # `complete`, `interrupted` by a fault, or `unfinished` at the end of the run.
    state: str = "complete"

    def is_complete(self):
        return self.state == "complete"


@dataclass
class Estimate:
    """A figure that is computed from delays. Ranges are ordered by `ns`, because `text` is coarse."""

    ns: int
    text: str


def has_majority(node, nodes, cut_links, down):
    return 2 * sum(other not in down and (node, other) not in cut_links for other in nodes) > len(nodes)


def request_words(f, key, value):
    """Returns the words that identify an invocation in the plan."""
    if f == "write" and value is None:
        return ("delete", key)
    if f == "txn":
        arguments = [word for step in value for word in step]
    elif f == "transfer":
        arguments = [value["from"], value["to"], value["amount"]]
    else:
        arguments = [key, value]
    return tuple(str(word) for word in [f, *arguments] if word is not None)


def read_history(path):
    """Returns the operations and the faults."""
    operations, faults, pending, final = [], {}, {}, False
    for event in map(json.loads, path.read_text("utf-8").splitlines()):
        process, f, value, time = event["process"], event["f"], event.get("value"), event["time"]
        if process == "monitor":
            final |= f == "final-reads"
        elif process == "nemesis":
            # A crash is the effect of a fault, and not another one.
            if f == "heal" and value["fault"] in faults:
                faults[value["fault"]].end = time
            elif f not in ("heal", "took-effect", "crash"):
                faults[value["fault"]] = Fault(value["done"], time)
        elif event["type"] == "invoke":
            old, new = value if f == "cas" else (None, value)
            key = event.get("key")
            op = Operation(f, key, time, inf, new, old, process, event["node"], final=final)
            op.words = request_words(f, key, new)
            pending[process] = op
            operations.append(op)
        else:
            op = pending.pop(process)
            op.end, op.outcome = time, event["type"]
            is_mismatch = op.outcome == "fail" and event.get("error", "").startswith(("mismatch", "another value"))
            if f == "cas" and op.outcome == "ok" and value is False:
                op.outcome, is_mismatch = "fail", True
            op.served = op.outcome == "ok" or (f == "cas" and is_mismatch)
            if op.is_read():
                op.value = value
    return operations, list(faults.values())


def setting(plan, name):
    return float(re.search(rf"^{name} (?:= )?(\S+)", plan, re.M)[1])


def text_setting(plan, name):
    return re.search(rf'^{name} = "(.*)"', plan, re.M)[1]


def workload_of(plan):
    return text_setting(plan, "workload").split(":")[0]


def requests_of(plan, operations):
    """Returns an operation for each planned request, sent or not, with its client's home node as its `node`."""
    nodes, pool = int(setting(plan, "nodes")), int(setting(plan, "pool"))
    sent = defaultdict(list)
    for op in operations:
        if not op.final:
            sent[op.process % pool % nodes, op.words].append(op)
    requests = []
    for at, client, text in reversed(re.findall(r"^at (\S+)s client (\d+) (.*)", plan, re.M)):
        due, home = round(float(at) * SECOND), int(client) % nodes
        words = tuple(text.replace(",", "").split())
        if words[0] == "cas":
            # The new value is unique, so the expected one is not needed.
            words = (*words[:2], words[-1])
        alike = sent[home, words]
        if alike and alike[-1].start >= due:
            op = alike.pop()
        else:
            op = Operation(words[0], "", due, due, outcome="not sent", words=words)
        op.node = f"n{home + 1}"
        requests.append(op)
    assert not any(sent.values()), "the history has operations that were not planned"
    return requests


def side_at(time, node, faults, nodes):
    """Returns the side of `node` under all faults that are active at `time`."""
    active = [fault for fault in faults if fault.start <= time < fault.end]
    cut_links = {link for fault in active if fault.is_partition() for link in fault.links()}
    stopped = {name for fault in active if fault.action() in STOPPING for name in fault.nodes()}
    impaired = {name for fault in active if fault.action() in IMPAIRING for name in fault.nodes()}
    if not cut_links or node in stopped | impaired:
        return "neither side"
    if not has_majority(node, nodes, cut_links, stopped):
        return "the minority side"
    if has_majority(node, nodes, cut_links, stopped | impaired):
        return "the majority side"
    return "neither side"


def side_of(op, faults, nodes):
    side = side_at(op.start, op.node, faults, nodes)
    changes = [time for fault in faults for time in (fault.start, fault.end) if op.start < time < op.end]
    if op.served and any(side_at(time, op.node, faults, nodes) != side for time in changes):
        return "neither side"
    return side


def affected_nodes(fault, faults, nodes):
    """Returns the nodes that `fault` names. Of a partition, returns only those that lacked a majority, if any did."""
    if not fault.is_partition():
        return fault.nodes()
    partitions = [other for other in faults if other.is_partition() and other.start < fault.end <= other.end]
    cut_links = {link for partition in partitions for link in partition.links()}
    return {node for node in fault.nodes() if not has_majority(node, nodes, cut_links, set())} or fault.nodes()


def measure_requests(samples, plan, operations, faults):
    """Adds the requests of each phase and side, and the recovery times, to `samples`."""
    requests = samples["requests"] = requests_of(plan, operations)
    nodes = [f"n{index + 1}" for index in range(int(setting(plan, "nodes")))]
    samples["seconds"] = [setting(plan, "time_limit_s") - WARM_UP / SECOND]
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
        affected = affected_nodes(fault, faults, nodes)
        later = [op for op in requests if op.outcome != "not sent" and op.node in affected and op.start >= fault.end]
        if later:
            samples["recovery"].append(min((op.end for op in later if op.served), default=inf) - fault.end)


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


def measure_staleness(samples, read, missed, faults):
    """Adds a `read` of a register, which `missed` some acknowledged writes, to `samples`."""
    is_during_faults = any(fault.start <= read.start < fault.end for fault in faults)
    samples["stale during faults" if is_during_faults else "stale outside faults"].append(bool(missed))
    samples["writes"].append(len(missed))
    samples["time"].append(max((read.start - write.end for write in missed), default=0))
    samples["stale read"].append(bool(missed))
    samples["missed own write"].append(any(write.process == read.process for write in missed))


def final_values(reads):
    """Returns the value of each node's last final read among the `reads` of one key."""
    return list({read.node: read.value for read in reads if read.final}.values())


def measure_register(samples, operations, faults):
    """Adds the staleness and the anomalies of one register's `operations` to `samples`."""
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
        measure_staleness(samples, read, missed, faults)
        samples["backward read"].append(any(is_older(read.value, value) for value in seen[read.process]))
        seen[read.process].add(read.value)
    if finals := final_values(reads):
        samples["lost write"] += [all(is_older(value, write.value) for value in finals) for write in acknowledged]
    swaps = [op for op in acknowledged if op.f == "cas"]
    samples["lost update"] += [count - 1 for count in Counter(op.old for op in swaps).values()]
    samples["delta"].append(bisect_left(range(1000 * SECOND), True, key=lambda ns: is_atomic(writes, reads, ns)))
    samples["versions"].append(len(writes))


def measure_register_with_deletes(samples, operations, faults):
    """Adds the staleness of one register's `operations`. A read of no value is explained by the latest delete."""
    updates = [op for op in operations if op.f != "read" and op.outcome != "fail"]
    acknowledged = [op for op in updates if op.outcome == "ok"]
    for read in operations:
        if read.f == "read" and read.outcome == "ok" and not read.final:
            sources = [op for op in updates if op.value == read.value and op.start <= read.end]
            written = max((op.end if op.outcome == "ok" else inf for op in sources), default=-1)
            missed = [op for op in acknowledged if written < op.start and op.end < read.start]
            measure_staleness(samples, read, missed, faults)


def measure_elements(samples, operations, _faults):
    """Adds the anomalies of the `operations` on one set or list to `samples`."""
    reads = [op for op in operations if op.is_read() and op.outcome == "ok"]
    acknowledged = [op for op in operations if not op.is_read() and op.outcome == "ok"]
    seen = defaultdict(set)
    for read in (read for read in reads if not read.final):
        elements = set(read.value or [])
        missed = [write for write in acknowledged if write.end < read.start and write.value not in elements]
        samples["stale read"].append(bool(missed))
        samples["missed own write"].append(any(write.process == read.process for write in missed))
        samples["backward read"].append(not seen[read.process] <= elements)
        seen[read.process] |= elements
    if finals := [value or [] for value in final_values(reads)]:
        samples["lost write"] += [all(write.value not in final for final in finals) for write in acknowledged]


# The function that measures one key of a workload, and the anomalies that it counts.
KEY_MEASURES = {
    "register": (measure_register, ANOMALIES),
    "delete": (measure_register_with_deletes, ["stale read", "missed own write"]),
    "set": (measure_elements, ANOMALIES),
    "append": (measure_elements, ANOMALIES),
}


def lags_of(write, cutoff=inf):
    """Returns the lag of a probe's `write` at each node that gives a sample, interrupted at the time `cutoff`."""
    lags = []
    for node in write["nodes"]:
        missed = node.get("last_missed_ns")
        if missed is None:
            if node["has_appeared"]:
                lags.append(Delay(0))
        elif missed >= cutoff:
            lags.append(Delay(cutoff - write["acknowledged_ns"], "interrupted"))
        else:
            state = "complete" if node["has_appeared"] else "unfinished"
            lags.append(Delay(max(1, missed - write["acknowledged_ns"]), state))
    return lags


def measure_probe(samples, probe):
    """Adds the lags, the times to agree and the resolution of the log `probe` to `samples`."""
    samples["resolution"].append(max(RESOLUTION, 2 * (probe.get("fastest_read_ns") or 0)))
    injections = [period["injected_ns"] for period in probe["faults"]] + [inf]
    # The stretch without faults that ends at `injections[index]` is calm after `agreements[index]`.
    agreements = [-inf]
    for period, next_injection in zip(probe["faults"], injections[1:], strict=True):
        healed = period["healed_ns"]
        nodes = [node for write in probe["writes"] if write["invoked_ns"] <= healed for node in write["nodes"]]
        agreed = max([healed, *(node.get("last_hidden_ns", 0) for node in nodes)])
        agreements.append(agreed)
        if agreed >= next_injection:
            samples["time to agree"].append(Delay(next_injection - healed, "interrupted"))
        else:
            state = "complete" if all(node["has_appeared"] for node in nodes) else "unfinished"
            samples["time to agree"].append(Delay(agreed - healed, state))
    for write in probe["writes"]:
        stretch = bisect_right(injections, write["invoked_ns"])
        is_calm = agreements[stretch] < write["invoked_ns"] and write["acknowledged_ns"] < injections[stretch]
        lags = lags_of(write, injections[stretch]) if is_calm else []
        if not is_calm or any(lag.state == "interrupted" for lag in lags):
            samples["lag in faults"] += lags_of(write)
        # The probe does not wait for the writes that it adds after the run.
        if write["invoked_ns"] >= (probe.get("extended_ns") or inf):
            lags = [lag if lag.is_complete() else Delay(lag.ns, "interrupted") for lag in lags]
        if lags:
            samples["calm lag"] += lags
            state = next((lag.state for lag in lags if not lag.is_complete()), "complete")
            samples["calm write"].append(Delay(max(lag.ns for lag in lags), state))


def implies(stronger, weaker, workload):
    """Returns whether one guarantee implies another, which includes itself."""
    if stronger == weaker:
        return True
    if workload in TRANSACTIONS:
        if stronger not in ISOLATION or weaker not in ISOLATION:
            return False
        return all(high >= low for high, low in zip(ISOLATION[stronger], ISOLATION[weaker], strict=True))
    implied = WEAKER_MODELS.get(stronger, [])
    return stronger == "linearizable" or any(implies(name, weaker, workload) for name in implied)


def claims_of(plan):
    """Returns the guarantees that the store claims for the plan's workload."""
    claims = text_setting(plan, "guarantees").split(" by ")[0].split(", ")
    if workload_of(plan) == "bank":
        return ["constant-total"]
    if workload_of(plan) in TRANSACTIONS:
        return [claim for claim in claims if claim in ISOLATION] or ["strict-serializable"]
    return [claim for claim in claims if claim not in ISOLATION]


def check(binary, directory, plan):
    """Returns the outcome of every guarantee in the run's history, according to `rashomon check`."""
    workload = workload_of(plan)
    if workload in TRANSACTIONS:
        options = ["--consistency-models", ",".join(ISOLATION)]
    else:
        options = [] if workload == "bank" else ["--guarantees", "all"]
    if " by hybrid clocks" in text_setting(plan, "guarantees"):
        options += ["--clocks", "hybrid"]
    command = [binary, "check", "--json", *options, directory / "history.jsonl"]
    run = subprocess.run(command, capture_output=True, encoding="utf-8", check=False)
    assert run.returncode in (0, 1, 3), run.stderr
    outcomes = {}
    for result in json.loads(run.stdout)["histories"][0]["guarantees"]:
        held = "held" if result.get("tested") else "not tested"
        outcomes[result["guarantee"]] = {"held": held, "violated": "not met", "unknown": "undecided"}[result["verdict"]]
    # `check` decides the weaker models only for registers, but they also follow from linearizability.
    if outcomes.get("linearizable") == "held":
        outcomes |= {name: "held" for name in MODELS if outcomes[name] == "undecided"}
    # A single node cannot diverge, and a guarantee that nothing could have violated is not tested.
    if setting(plan, "nodes") == 1 and outcomes.get("convergence") == "undecided":
        outcomes["convergence"] = "not tested"
    return outcomes


def count_races(operations, nodes):
    """Counts the prompt responses after a move to another node, by whether the client kept its key."""
    requests = [op for op in operations if op.served and not op.final]
    writes = [op for op in requests if op.outcome == "ok" and not op.is_read()]
    races, latest = Counter(), {}
    predecessors, last_writes = {}, {}
    for write in (write for write in writes if write.f == "write"):
        predecessors[write.key, write.value] = last_writes.get(write.process)
        last_writes[write.process] = write
    for op in requests:
        previous, latest[op.process] = latest.get(op.process), op
        if not previous or op.f == "write" or (nodes > 1 and op.node == previous.node):
            continue
        if op.key == previous.key:
            known = [write for write in writes if write.end <= previous.end]
        else:
            known = [predecessors.get((previous.key, previous.value))] if previous.f == "read" else []
        ends = (write.end for write in known if write and write.key == op.key)
        races[op.key == previous.key] += any(op.end - 100 * MILLISECOND < end for end in ends)
    return races


def is_contended(directory):
    """Returns whether the contention run in `directory` was conclusive, and raced with lagging replicas."""
    results = json.loads((directory / "results.json").read_text("utf-8"))
    nodes = results["plan"]["nodes"]
    has_slow_link = any(fault["kind"] == "slow" and fault["took_effect"] for fault in results["coverage"]["faults"])
    races = count_races(read_history(directory / "history.jsonl")[0], nodes)
    has_raced = races[True] >= 50 and races[False] >= 100
    return results["verdict"] in ("valid", "violation") and (has_slow_link or nodes == 1) and has_raced


def listed_operations(binary, directory, plan):
    """Returns the operations that `plan` generates, one per line. Only a simulated run lists them."""
    scenario = directory / "scenario.toml"
    with tempfile.TemporaryDirectory() as out:
        if not scenario.exists():
            line = r"^generate (\S+) for (\d+) clients at (\S+) per second from \S+ for (\S+) with seed (\d+)"
            values = re.search(line, plan, re.M).groups()
            flags = ["--workload", "--concurrency", "--rate", "--time-limit", "--seed"]
            options = [word for pair in zip(flags, values, strict=True) for word in pair]
            command = [binary, "compare", "single", "--sim", "--schedule", "at 0s heal", "--out", out, *options]
            subprocess.run(command, capture_output=True, check=False)
            scenario = Path(out, "latest", "single", "scenario.toml")
        return "".join(re.findall(r"^at \S+ client .*\n", scenario.read_text("utf-8"), re.M))


def measure(binary, directory):
    """Returns the lists of samples of the run in `directory` and of its contention run, by name."""
    plan = (directory / "plan.toml").read_text("utf-8")
    operations, faults = read_history(directory / "history.jsonl")
    samples = defaultdict(list)
    if workload_of(plan) in KEY_MEASURES:
        measure_key, _ = KEY_MEASURES[workload_of(plan)]
        for key in {op.key for op in operations}:
            measure_key(samples, [op for op in operations if op.key == key], faults)
    outcomes = check(binary, directory, plan)
    if not directory.name.endswith("-contention"):
        measure_requests(samples, plan + listed_operations(binary, directory, plan), operations, faults)
    if (probe := directory / "probe.json").exists():
        measure_probe(samples, json.loads(probe.read_text("utf-8")))
    if (contention := Path(f"{directory}-contention")).exists():
        samples["contended"].append(is_contended(contention))
        contended = measure(binary, contention)
        for name in ANOMALIES:
            samples[name] += contended[name]
        for name, outcome in contended["outcomes"][0].items():
            outcomes[name] = min(outcomes[name], outcome, key=OUTCOMES.index)
    if (deletes := Path(f"{directory}-deletes")).exists():
        own_plan = (deletes / "plan.toml").read_text("utf-8")
        with_deletes = check(binary, deletes, own_plan)
        acknowledged = [op for op in read_history(deletes / "history.jsonl")[0] if op.outcome == "ok"]
        has_few = sum(op.words[0] == "delete" for op in acknowledged) < 50
        if has_few and with_deletes["no-resurrection"] == "held":
            with_deletes["no-resurrection"] = "not tested"
        for name in claims_of(own_plan):
            outcomes[name] = min(outcomes[name], with_deletes[name], key=OUTCOMES.index)
    samples["outcomes"] = [outcomes]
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


def exact(value):
    """Returns the text by which a number in `comparison.json` is compared."""
    return DASH if value is None else str(value)


def share(part, whole, round_up=False):
    if not whole:
        return DASH
    tenths = (1000 * part + (whole - 1 if round_up else 0)) // whole
    text = "100 %" if tenths == 1000 else "none" if round_up and not part else f"{tenths / 10:.1f} %"
    return f"{text} ({part:,} of {whole:,})"


def request_figures(samples):
    """Returns the text of the figures about requests, by the name of their row."""
    rows = {}
    sides = ["on the majority side", "on the minority side", "on neither side"]
    for group in ["before faults", "during faults", "after faults", *sides]:
        name = f"During faults, {group}" if group in sides else f"Availability {group}"
        for suffix, kinds in {"": [True, False], "/reads": [True], "/writes": [False]}.items():
            due = [op for op in samples[group] if op.is_read() in kinds]
            served = [op.served for op in due if op.outcome != "not sent"]
            rows[name + suffix] = share(sum(served), len(served)) if 50 * len(served) >= 49 * len(due) else DASH
        latencies = [op.end - op.start for op in samples[group] if op.served]
        for label, percent in QUANTILES.items():
            mark = " †" if label == "maximum" else ""
            rows[f"Latency {group}, {label}{mark}"] = duration(quantile(latencies, percent))
    healthy = [op.end - op.start for op in samples["before faults"] if op.served]
    rows["cost.before.latency.p99_ns"] = exact(quantile(healthy, 99))
    requests = samples["requests"]
    never = samples["recovery"].count(inf)
    recovery = f"never ({never}\N{MULTIPLICATION SIGN})" if never else duration(max(samples["recovery"], default=None))
    rate = sum(op.served for op in requests) / sum(samples["seconds"])
    return rows | {
        # Halves are rounded up, whereas Python would round them to an even number.
        "Responses per second †": f"{floor(rate + 0.5):,}",
        "Requests not sent (clients busy) †": f"{sum(op.outcome == 'not sent' for op in requests):,}",
        "First response after a heal, worst †": recovery,
    }


def staleness_figures(samples):
    """Returns the text, or the bounds, of the figures about the reads of registers, by the name of their row."""
    rows = {}
    for label, percent in QUANTILES.items():
        rows[f"age.behind, {label}"] = exact(quantile(samples["time"], percent))
        rows[f"age.versions, {label}"] = exact(quantile(samples["writes"], percent))
    during, outside = samples["stale during faults"], samples["stale outside faults"]
    for suffix, stale in {"": during + outside, "/during faults †": during, "/outside faults †": outside}.items():
        rows[f"Stale reads †{suffix}"] = share(sum(stale), len(stale), round_up=True)
    if samples["delta"]:
        delta = max(samples["delta"])
        # A read that missed n writes needs k > n. No read is further behind than its key's initial value.
        k = Bounds(max(2, 1 + max(samples["writes"], default=0)), max(samples["versions"])) if delta else Bounds(1, 1)
        rows |= {"age.k": k, "age.delta_ns": exact(delta)}
    return rows


def worst_delay(delays):
    """Returns the longest complete delay, or a lower bound if an incomplete one may be much longer."""
    longest = max(delay.ns for delay in delays)
    complete = max((delay.ns for delay in delays if delay.is_complete()), default=-inf)
    if any(delay.state == "unfinished" for delay in delays) or longest > complete + RESOLUTION:
        return Delay(longest, "unfinished")
    return Delay(complete)


def median_delay(delays):
    """Returns the Kaplan-Meier estimate of the median, or a lower bound if the estimate never reaches a half."""
    surviving = Fraction(1)
    # An incomplete delay is still at risk when a complete one of the same length ends.
    ordered = sorted(delays, key=lambda delay: (delay.ns, not delay.is_complete()))
    for index, delay in enumerate(ordered):
        if delay.is_complete():
            surviving *= 1 - Fraction(1, len(ordered) - index)
            if surviving <= Fraction(1, 2):
                return delay
    return Delay(ordered[-1].ns, "unfinished")


def delay_text(delay, resolution):
    milliseconds = delay.ns // MILLISECOND
    if not delay.is_complete():
        return f"over {milliseconds} ms" if milliseconds < 100 else f"over {milliseconds // 100 / 10:.1f} s"
    if delay.ns < resolution:
        return f"<{resolution // MILLISECOND} ms"
    if not milliseconds:
        return "<1 ms" if delay.ns else "none"
    return f"{milliseconds} ms" if delay.ns < SECOND else f"{delay.ns / SECOND:.1f} s"


def estimate(statistic, delays, resolution=0):
    if not delays:
        return DASH
    delay = statistic(delays)
    return Estimate(delay.ns, delay_text(delay, resolution))


def probe_figures(samples, workload):
    """Returns the figures about replication lag and the time to agree, by the name of their row."""
    resolution = max(samples["resolution"], default=RESOLUTION)
    rows = {
        "Replication lag without faults, median": estimate(median_delay, samples["calm write"]),
        "Replication lag without faults, worst": estimate(worst_delay, samples["calm lag"]),
        "Replication lag during faults, worst": estimate(worst_delay, samples["lag in faults"]),
        "Time to agree after a heal, worst": estimate(worst_delay, samples["time to agree"], resolution),
    }
    return rows if workload in PROBED else dict.fromkeys(rows, "not measured")


def figures(samples, workload):
    """Returns the text, or the bounds, of every figure that is recounted for `workload`, by the name of its row."""
    _, anomalies = KEY_MEASURES.get(workload, (None, []))
    rows = request_figures(samples) | probe_figures(samples, workload)
    rows |= {name: f"{sum(samples[name]):,}" for name in anomalies}
    return rows | staleness_figures(samples) if workload in ("register", "delete") else rows


def strongest(names, workload):
    """Returns the guarantees among `names` that no other one implies."""
    return {name for name in names if not any(other != name and implies(other, name, workload) for other in names)}


def guarantee_figures(runs, plan, was_contended):
    """Returns the acceptable texts of `claimed`, `observed` and the guarantees' rows, keyed as by `recount`."""
    workload, claims = workload_of(plan), claims_of(plan)
    expected, held = {}, []
    for name in runs[0]:
        outcomes = [run[name] for run in runs]
        outcome = min(outcomes, key=OUTCOMES.index)
        is_claimed = any(implies(claim, name, workload) for claim in claims)
        text = "violated" if outcome == "not met" and is_claimed else outcome
        count = f" {outcomes.count(outcome)}/{len(runs)}" if len(runs) > 1 and outcome != "not tested" else ""
        expected[name, "all"] = text + count + (" *" if is_claimed else "")
        expected[name, "shared"] = outcome
        if outcome == "held" and (is_claimed or was_contended or name in TESTED_BY_ANY_LOAD):
            held.append(name)
    expected["claimed", "all"] = strongest(claims, workload)
    expected["observed", "all"] = strongest(held, workload) or {"none"}
    return expected


def number(figure):
    """Returns the value of an estimate or of a printed figure, in nanoseconds if it is a time."""
    if isinstance(figure, Estimate):
        return figure.ns
    found = re.match(r"([\d.]+) ?(\w*)", figure.replace(",", ""))
    return float(found[1]) * UNITS.get(found[2], 1) if found else inf if figure.startswith("never") else 0


def recount(runs, plan):
    """Returns a store's figures, keyed by row and part.

    The part is `all` for the pooled `runs`, `from` or `to` for their range, or `run 1` for the first of them.
    """
    pooled = defaultdict(list)
    for run in runs:
        for name, values in run.items():
            pooled[name] += values
    singles = [figures(run, workload_of(plan)) for run in runs]
    expected = guarantee_figures(pooled["outcomes"], plan, any(pooled["contended"]))
    for row, figure in figures(pooled, workload_of(plan)).items():
        expected[row, "all"] = figure
        for index, single in enumerate(singles, 1):
            expected[row, f"run {index}"] = single[row]
        if isinstance(figure, Bounds):
            continue
        values = [single[row] for single in singles if single[row] != DASH]
        for part, choose in ("from", min), ("to", max):
            expected[row, part] = choose(values, key=number, default=DASH)
    return expected


def cells(line):
    """Returns the cells of a table's line, by their positions and without the marks of warnings."""
    return {cell.start(): cell[0].replace(" !", "") for cell in re.finditer(r"\S+( \S+)*", line)}


def band_figures(stores, lines):
    """Yields the figures in the `lines` of the second table, as `printed_figures` does."""
    row = ""
    for line in lines:
        label, *values = cells(line).values()
        if label != "range":
            row = f"{row.split('/')[0]}/{label[2:]}" if label.startswith(DASH) else label
        for store, value in zip(stores, values, strict=True):
            if label == "range":
                yield store, row, "from", value.split(" to ")[0]
                yield store, row, "to", value.split(" to ")[-1]
            else:
                yield store, row, "all", value


def summary_figures(block):
    """Yields the figures in one `block` of the first table, as `printed_figures` does."""
    groups, headings, *lines = map(cells, block)
    store = ""
    for line in lines:
        store = line.get(0, store)
        for position, heading in list(headings.items())[1:]:
            group = groups[max(start for start in groups if start <= position)]
            # The rows of a range have no consistency columns.
            if 0 in line or group != "consistency":
                column = f"{group}/{heading}"
                yield store, COLUMNS.get(column, column), line.get(2, "all"), line[position]


def printed_figures(text):
    """Yields the store, row, part of the range and text of every printed figure."""
    blocks = [block.splitlines() for block in text.split("\n\n")]
    # The first table continues in further blocks if it is too wide.
    tables = [block for block in blocks if len(block) > 1 and block[1].startswith("store ")]
    stores = [cells(line)[0] for line in tables[0][2:] if not line.startswith(" ")]
    for table in tables:
        yield from summary_figures(table)

    # The second table is split into bands of a few stores. Each has a block of guarantees and one of figures.
    for guarantees, measures in pairwise(blocks):
        if measures[-1].startswith("PACELC  "):
            yield from band_figures(list(cells(guarantees[0]).values()), guarantees[1:] + measures)

    for outcome, names in re.findall(r"^([a-z ]+) in all stores: (.*)", text, re.M):
        for store, name in product(stores, names.split(", ")):
            yield store, name, "shared", outcome

    section = "".join(re.findall(r"^anomalies( .*\n(?: .*\n)*)", text, re.M))
    for store in stores:
        line = "".join(re.findall(rf"^ +{re.escape(store)}: (.*)", section, re.M))
        counts = re.findall(r"(\d[\d,]*) ([a-z ]+?)s?(?: \((\S+)(?: to (\S+))? per run\))?(?:[,;] |$)", line)
        for count, name, low, high in counts:
            yield store, name, "all", count
            if low:
                yield store, name, "from", low
                yield store, name, "to", high or low
        for name in set(ANOMALIES) - {name for _, name, _, _ in counts}:
            yield store, name, "all", "0"


def stored_figures(comparison):
    """Yields the figures that are checked in the JSON of a `comparison`, as `printed_figures` does."""
    has_registers = comparison["plan"]["workload"].split(":")[0] in ("register", "delete")
    for standing in comparison["standings"]:
        runs = {f"run {index}": run for index, run in enumerate(standing.get("by_run", []), 1)}
        for part, totals in {"all": standing, **runs}.items():
            values = {"cost.before.latency.p99_ns": (totals["cost"]["before"].get("latency") or {}).get("p99_ns")}
            if has_registers:
                age = totals["age"]
                behind, versions = age.get("behind") or {}, age.get("versions") or [None] * len(QUANTILES)
                for label, field, writes in zip(QUANTILES, ["p50_ns", "p99_ns", "max_ns"], versions, strict=True):
                    values |= {f"age.behind, {label}": behind.get(field), f"age.versions, {label}": writes}
                values |= {"age.k": (age.get("k") or {}).get("at_least"), "age.delta_ns": age.get("delta_ns")}
            for row, value in values.items():
                yield standing["name"], row, part, exact(value)


def compare(printed, figure):
    """Returns `exact`, `bounded` or `wrong` for a `printed` figure."""
    if isinstance(figure, Bounds):
        return "bounded" if figure.low <= number(printed) <= figure.high else "wrong"
    acceptable = figure if isinstance(figure, set) else {figure, figure.split(" (")[0]}
    return "exact" if printed in acceptable else "wrong"


def main(binary, output, *directories):
    runs, plans = defaultdict(list), {}
    paths = [path for directory in directories for path in Path(directory).glob("*/plan.toml")]
    for path in sorted(paths, key=lambda path: setting(path.read_text("utf-8"), "seed")):
        if not path.parent.name.endswith(("-contention", "-deletes")):
            plan = path.read_text("utf-8")
            store = text_setting(plan, "store")
            plans[store] = plan
            runs[store].append(measure(binary, path.parent))
    expected = {store: recount(measured, plans[store]) for store, measured in runs.items()}
    tally = Counter()
    comparison = json.loads(Path(directories[0], "comparison.json").read_text("utf-8"))
    reported = [*printed_figures(Path(output).read_text("utf-8")), *stored_figures(comparison)]
    for store, row, part, printed in reported:
        figure = expected[store].get((row, part), "no such row")
        if isinstance(figure, Estimate):
            figure = figure.text
        is_unchecked = row in UNCHECKED and (row, part) not in expected[store]
        result = "unchecked" if is_unchecked else compare(printed, figure)
        tally[result] += 1
        if result == "wrong":
            text = " or ".join(sorted(figure)) if isinstance(figure, set) else figure
            print(f"{store}: {row} ({part}): printed {printed}, recounted {text}")
    print(
        f"{tally['wrong']} figures differ, {tally['exact']} agree, {tally['bounded']} were only bounded, "
        f"and {tally['unchecked']} were not checked"
    )
    return 1 if tally["wrong"] else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
