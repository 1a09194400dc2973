#!/usr/bin/env python3
"""Shows that a leader of etcd that was paused revokes leases that the next leader has renewed.

Usage: etcd-early-expiry.py [path/to/etcd]. Exits with 1 if it did. See etcd-early-expiry.md.
"""

import json
import pathlib
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request

LEASES, TTL, PAUSE, TRIES = 40, 5, 6, 10
TELLING = ("skip checking leadership", "Ignore the lease")


def free_urls(count):
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    urls = [f"http://127.0.0.1:{it.getsockname()[1]}" for it in sockets]
    for it in sockets:
        it.close()
    return urls


def ask(url, path, **request):
    """The answer, or nothing if there is none in time."""
    try:
        with urllib.request.urlopen(f"{url}/v3/{path}", json.dumps(request).encode(), timeout=0.5) as answer:
            return json.loads(answer.readline())
    except (OSError, ValueError):
        return {}


def insist(question):
    deadline = time.monotonic() + 30
    while not (answer := question()):
        if time.monotonic() > deadline:
            raise TimeoutError("etcd does not answer")
        time.sleep(0.1)
    return answer


def leads(url):
    status = ask(url, "maintenance/status")
    return status and status.get("leader") == status["header"]["member_id"]


def revoked_by(url):
    metrics = urllib.request.urlopen(f"{url}/metrics", timeout=5).read().decode()
    return int(re.search(r"^etcd_debugging_server_lease_expired_total (\d+)", metrics, re.M)[1])


def renew(url, renewed, seconds):
    """Renews leases again and again. Of each that is gone before its time: how long ago it was renewed."""
    end, gone = time.monotonic() + seconds, []
    while time.monotonic() < end and not gone:
        for lease, last in list(renewed.items()):
            asked = time.monotonic()
            if not (result := ask(url, "lease/keepalive", ID=lease).get("result")):
                break
            if result.get("TTL") == str(TTL):
                renewed[lease] = asked
            elif (age := time.monotonic() - last) < TTL:
                gone.append(age)
        time.sleep(0.5)
    return gone


def loses_leases(servers, urls, logs):
    n = insist(lambda: [n for n, url in enumerate(urls) if leads(url)])[0]
    other = urls[n - 1]
    renewed = {insist(lambda: ask(other, "lease/grant", TTL=TTL))["ID"]: 0 for _ in range(LEASES)}
    servers[n].send_signal(signal.SIGSTOP)
    assert not renew(other, renewed, PAUSE), "leases were lost during the pause"
    logged = len(logs[n].read_text())
    servers[n].send_signal(signal.SIGCONT)
    gone = renew(other, renewed, 9)
    told = [words for words in TELLING if words in logs[n].read_text()[logged:]]
    print(f"n{n + 1} was paused. It logs {told}, and has revoked {revoked_by(urls[n])} of {LEASES} leases")
    if gone:
        print(f"    a lease of {TTL} s is gone {min(gone):.1f} s after its renewal")
    return bool(gone)


def attempt(program="etcd"):
    urls = free_urls(6)
    urls, peers, servers = urls[:3], urls[3:], []
    cluster = ",".join(f"n{n + 1}={peer}" for n, peer in enumerate(peers))
    with tempfile.TemporaryDirectory() as directory:
        logs = [pathlib.Path(directory, f"n{n + 1}.log") for n in range(3)]
        try:
            for url, peer, log in zip(urls, peers, logs):
                options = f"""--name {log.stem} --initial-cluster {cluster} --logger zap --log-level debug
                    --listen-client-urls {url} --advertise-client-urls {url}
                    --listen-peer-urls {peer} --initial-advertise-peer-urls {peer}""".split()
                with log.open("w") as file:
                    servers.append(subprocess.Popen([program, *options, "--data-dir", log.with_suffix("")], stderr=file))
            return loses_leases(servers, urls, logs)
        finally:
            for server in servers:
                server.kill()
                server.wait()


if __name__ == "__main__":
    sys.exit(any(attempt(*sys.argv[1:]) for _ in range(TRIES)))
