#!/usr/bin/env python3
"""Shows that MariaDB Galera loses acknowledged writes if two nodes crash while the third is partitioned.

Run it as an ordinary user. Exits with 1 if writes were lost. See galera-stale-primary.md.
"""

import argparse
import contextlib
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

TIMEOUT_SECONDS = 60
LOG_LINES = re.compile(r"re-bootstrapping prim.*|promote to primary.*|\w+ re-merge of .*|Reversing history[^,]*")


class Node:
    """A server with its data directory. `ports` are for clients, replication, IST and SST."""

    def __init__(self, name: str, ports: list[int], peers: list[int], home: Path, options: argparse.Namespace) -> None:
        self.name, self.port, self.server = name, ports[0], options.server.absolute()
        self.data, self.log = home / name, home / f"{name}.log"
        self.process: subprocess.Popen[bytes] | None = None
        self.storage = ["--no-defaults", f"--basedir={self.server.parents[1]}", f"--datadir={self.data}"]
        self.storage += ["--innodb-log-file-size=32M"]
        self.options = f"""--bind-address=127.0.0.1 --port={self.port} --skip-grant-tables --binlog-format=ROW
            --wsrep-on=ON --wsrep-node-name={name} --wsrep-node-address=127.0.0.1:{ports[1]}
            --wsrep-sst-receive-address=127.0.0.1:{ports[3]}
            --wsrep-cluster-address=gcomm://{",".join(f"127.0.0.1:{port}" for port in peers)}""".split()
        galera = f"gcache.size=32M;gmcast.listen_addr=tcp://127.0.0.1:{ports[1]};ist.recv_addr=127.0.0.1:{ports[2]}"
        self.options += [f"--socket={self.data}.sock", f"--wsrep-provider={options.provider}"]
        self.options += [f"--wsrep-provider-options={galera};{options.provider_options}"]

    def start(self, *more: str) -> None:
        command = [str(self.server), *self.storage, *self.options, *more]
        with self.log.open("a") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)

    def restart(self) -> None:
        """Recovers the last committed position and starts from it, as MariaDB's systemd unit does."""
        self.stop()
        command = [str(self.server), *self.storage, *self.options, "--wsrep-recover"]
        output = subprocess.run(command, capture_output=True, text=True, check=True).stderr
        self.start("--wsrep-start-position=" + re.findall(r"Recovered position: (\S+)", output)[0])

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def stop(self, how: signal.Signals = signal.SIGKILL) -> None:
        if self.process:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.process.pid, how)
            self.process.wait()
            self.process = None

    def query(self, sql: str) -> str:
        command = ["mariadb", "--no-defaults", "--host=127.0.0.1", f"--port={self.port}", "--skip-ssl", "-BNe", sql]
        return subprocess.run(command, capture_output=True, text=True, check=True, timeout=10).stdout.strip()

    def has_status(self, **expected: object) -> bool:
        """Returns whether the node responds, and has these values of `wsrep_` status variables."""
        try:
            lines = self.query("SHOW STATUS LIKE 'wsrep%'").splitlines()
        except subprocess.SubprocessError:
            return False
        return all(f"wsrep_{name}\t{value}" in lines for name, value in expected.items())

    def serves(self, size: int) -> bool:
        """Returns whether the node is a synced member of a primary component of `size` nodes."""
        return self.has_status(cluster_status="Primary", local_state_comment="Synced", cluster_size=size)

    def insert(self, keys: range) -> None:
        self.query("".join(f"INSERT INTO d.t VALUES ({key});" for key in keys))

    def keys(self) -> set[int]:
        return set(map(int, self.query("SET wsrep_sync_wait = 1; SELECT k FROM d.t").split()))


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out waiting until {what}")
        time.sleep(0.3)


def free_ports(count: int) -> list[int]:
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


def form_cluster(n1: Node, n2: Node, n3: Node) -> None:
    subprocess.run(["mariadb-install-db", *n1.storage], check=True, stdout=subprocess.DEVNULL)
    n1.start("--wsrep-new-cluster")
    wait_until("n1 serves", lambda: n1.serves(1))
    print(n1.query("SELECT VERSION()"))
    n1.query("CREATE DATABASE d; CREATE TABLE d.t (k INT PRIMARY KEY)")
    n1.stop(signal.SIGTERM)
    # With a copy of the data, the other nodes need no full state transfer.
    for node in (n2, n3):
        shutil.copytree(n1.data, node.data)
    n1.start("--wsrep-new-cluster")
    wait_until("n1 serves", lambda: n1.serves(1))
    n2.start()
    n3.start()
    wait_until("all nodes serve", lambda: all(node.serves(3) for node in (n1, n2, n3)))


def loses_writes(n1: Node, n2: Node, n3: Node, heal_last: bool) -> bool:
    def isolate_n2(is_isolated: bool) -> None:
        n2.query(f"SET GLOBAL wsrep_provider_options = 'gmcast.isolate={int(is_isolated)}'")

    def has_settled() -> bool:
        is_alone = not n1.is_running() and not n3.is_running() and n2.has_status(cluster_size=1)
        return is_alone or all(node.serves(3) for node in (n1, n2, n3))

    n1.insert(range(10))
    wait_until("n2 has the first rows", lambda: len(n2.keys()) == 10)
    isolate_n2(True)
    wait_until("n2 is evicted", lambda: n1.serves(2) and n2.has_status(cluster_status="non-Primary"))
    n1.insert(range(10, 110))
    acknowledged = set(range(110))
    wait_until("n3 has every row", lambda: n3.keys() == acknowledged)
    print("110 rows were acknowledged, 100 of them while n2 was partitioned")

    n1.stop()
    n3.stop()
    if not heal_last:
        isolate_n2(False)
    n1.restart()
    if not heal_last:
        wait_until("n1 reaches n2", lambda: n2.has_status(cluster_size=2))
    n3.restart()
    if heal_last:
        wait_until("n1 and n3 serve", lambda: n1.serves(2) and n3.serves(2))
        isolate_n2(False)
    wait_until("n1 and n3 rejoin or abort", has_settled)
    for line in LOG_LINES.findall(n1.log.read_text()):
        print(f"    n1 logged: {line}")
    if not n2.has_status(cluster_status="Primary"):
        print("n1 and n3 have exited and n2 is not primary, so an operator must bootstrap the cluster")
        return False
    lost = acknowledged - n2.keys()
    print(f"after n1 and n3 were killed and restarted, n2 is primary and lacks {len(lost)} rows")
    if not lost:
        return False

    n2.insert(range(1000, 1200))
    print("n2 acknowledged 200 new rows")
    n1.restart()
    n3.restart()
    wait_until("all nodes serve", lambda: all(node.serves(3) for node in (n1, n2, n3)))
    for node in (n1, n3):
        print(f"after another restart, {node.name} lacks {len(acknowledged - node.keys())} rows")
    return True


def try_once(options: argparse.Namespace) -> bool:
    """Runs the scenario on a new cluster. Returns whether writes were lost."""
    with contextlib.ExitStack() as stack:
        home, ports = Path(tempfile.mkdtemp(prefix="galera-")), free_ports(12)
        if options.keep:
            print(f"the data and logs are in {home}")
        else:
            stack.callback(shutil.rmtree, home)
        n1, n2, n3 = (Node(f"n{n + 1}", ports[4 * n : 4 * n + 4], ports[1::4], home, options) for n in range(3))
        for node in (n1, n2, n3):
            stack.callback(node.stop)
        form_cluster(n1, n2, n3)
        return loses_writes(n1, n2, n3, options.heal_last)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("server", nargs="?", type=Path, default="/usr/sbin/mariadbd")
    parser.add_argument("--provider", default="/usr/lib/galera/libgalera_smm.so")
    parser.add_argument("--provider-options", default="", help="more options for Galera, such as pc.recovery=false")
    parser.add_argument("--heal-last", action="store_true", help="end the partition only after n1 and n3 serve")
    parser.add_argument("--tries", type=int, default=10, help="maximum number of clusters to try")
    parser.add_argument("--keep", action="store_true", help="keep the data and logs")
    options = parser.parse_args()
    if os.geteuid() == 0:
        parser.error("MariaDB does not run as root; use an ordinary user")
    base = options.server.absolute().parents[1]
    os.environ["PATH"] = f"{base}/bin:{base}/scripts:{base}/sbin:{os.environ['PATH']}"
    # Stop the servers also if the script is terminated.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        return int(any(try_once(options) for _ in range(options.tries)))
    except (OSError, subprocess.SubprocessError) as error:
        print(error, getattr(error, "stderr", None) or "", file=sys.stderr)
        return 2


if __name__ == "__main__":
    sys.exit(main())
