#!/usr/bin/env python3
"""Shows three problems of toyDB after a node is killed and restarted.

Exits with 1 if the problem is reproduced. Needs toydb and toysql on the PATH, and strace for `lost`.
See toydb-restarts.md.
"""

import argparse
import json
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

NODES = (1, 2, 3)
READ = "SELECT v FROM kv WHERE k = 1"


class Cluster:
    def __init__(self, home: Path) -> None:
        listeners = [socket.create_server(("127.0.0.1", 0)) for _ in range(2 * len(NODES))]
        ports = [listener.getsockname()[1] for listener in listeners]
        for listener in listeners:
            listener.close()
        self.home = home
        self.sql_ports = dict(zip(NODES, ports, strict=False))
        self.raft_addresses = {node: f"127.0.0.1:{ports[-node]}" for node in NODES}
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def start(self, node: int) -> None:
        config = {
            "id": node,
            "data_dir": str(self.home / str(node)),
            "listen_sql": f"127.0.0.1:{self.sql_ports[node]}",
            "listen_raft": self.raft_addresses[node],
            "peers": {peer: address for peer, address in self.raft_addresses.items() if peer != node},
        }
        path = self.home / f"{node}.json"
        path.write_text(json.dumps(config))
        with (self.home / f"{node}.log").open("a") as log:
            self.processes[node] = subprocess.Popen(["toydb", "-c", path], stdout=log, stderr=log)

    def kill(self, node: int) -> None:
        self.processes[node].kill()
        self.processes[node].wait()

    def execute(self, node: int, statement: str) -> str:
        command = ["toysql", "-H", "127.0.0.1", "-p", str(self.sql_ports[node]), statement]
        try:
            result = subprocess.run(command, capture_output=True, text=True, timeout=3)
        except subprocess.TimeoutExpired:
            return "timeout"
        return (result.stdout + result.stderr).strip()

    def leader(self) -> int:
        for _ in range(100):
            for node in NODES:
                if re.search(rf"leader n{node}\b", self.execute(node, "!status")):
                    return node
            time.sleep(0.3)
        raise SystemExit("no leader was elected")


def show_panic(cluster: Cluster, leader: int, follower: int) -> bool:
    """The leader restarts within its term, and a slow follower then answers its earlier messages."""
    cluster.processes[follower].send_signal(signal.SIGSTOP)
    for _ in range(20):
        cluster.execute(leader, READ)
    cluster.kill(leader)
    cluster.start(leader)
    time.sleep(0.3)
    cluster.processes[follower].send_signal(signal.SIGCONT)
    time.sleep(5)
    panic = re.search(r"thread .* panicked at .*\n.*", (cluster.home / f"{leader}.log").read_text())
    print(panic[0] if panic else "no panic")
    print(f"n{leader} reads:", cluster.execute(leader, READ))
    return panic is not None


def show_lost_write(cluster: Cluster, leader: int, follower: int) -> bool:
    """A follower dies while it applies BEGIN: after the version counter, before the applied index."""
    process = cluster.processes[follower]
    kill = ["-P", f"{cluster.home}/{follower}/sql", "-e", "trace=write", "-e", "inject=write:signal=KILL:when=2"]
    with subprocess.Popen(["strace", "-fqq", "-o/dev/null", *kill, "-p", str(process.pid)]):
        time.sleep(2)
        print("writing 2:", cluster.execute(leader, "UPDATE kv SET v = 2 WHERE k = 1"))
        process.wait(20)
    cluster.start(follower)
    time.sleep(3)
    while (leader := cluster.leader()) != follower:
        print(f"n{leader} leads, and reads:", cluster.execute(leader, READ))
        cluster.kill(leader)
        time.sleep(3)
        cluster.start(leader)
    value = cluster.execute(follower, READ)
    print(f"n{follower} leads, and reads:", value)
    return value == "1"


def show_locked_row(cluster: Cluster, leader: int, follower: int) -> bool:
    """A node dies while one of its clients has an open transaction."""
    with socket.create_connection(("127.0.0.1", cluster.sql_ports[follower])) as session:
        for statement in (b"BEGIN", b"UPDATE kv SET v = 9 WHERE k = 1"):
            session.sendall(bytes([0, len(statement)]) + statement)  # Request::Execute, in bincode
            session.recv(999)
        cluster.kill(follower)
    cluster.start(follower)
    time.sleep(30)
    answer = cluster.execute(cluster.leader(), "UPDATE kv SET v = 2 WHERE k = 1")
    print("30 s later, writing 2:", answer)
    return "serialization failure" in answer


def main() -> bool:
    problems = {"panic": show_panic, "lost": show_lost_write, "locked": show_locked_row}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("problem", choices=problems)
    show = problems[parser.parse_args().problem]
    with tempfile.TemporaryDirectory() as home:
        cluster = Cluster(Path(home))
        try:
            for node in NODES:
                cluster.start(node)
            leader = cluster.leader()
            cluster.execute(leader, "CREATE TABLE kv (k INTEGER PRIMARY KEY, v INTEGER)")
            print("writing 1:", cluster.execute(leader, "INSERT INTO kv VALUES (1, 1)"))
            time.sleep(2)
            return show(cluster, leader, leader % len(NODES) + 1)
        finally:
            for node in cluster.processes:
                cluster.kill(node)


if __name__ == "__main__":
    sys.exit(main())
