"""Usage: localhost.py NUMBER HOSTS [HABIT]

A store as its author runs it: node N serves clients on port 1848N of HOSTS, and its peers on port 1849N. The first node
has the data, and the others forward to it at 127.0.0.1, or `redirect` there. With `stale`, they cache what they read.
With `one-error`, an absent key looks like a read at another node. With `forgets`, it is an error too, and a restart
loses all keys. With `escapes`, a node exits if it cannot write to `directory`. With `aliases`, three nodes first
share one port on three addresses.
"""

import os
import socket
import sys
import threading
import time
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

number, hosts, habit = int(sys.argv[1]), sys.argv[2], "".join(sys.argv[3:])
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
cache = {}


def execute(method, path, body):
    file = Path(f"data{path}")
    if method == "PUT":
        new = Path(f"data/{threading.get_ident()}.new")
        new.write_bytes(body)
        new.replace(file)
    if file.exists():
        return 200, file.read_bytes()
    return (500, b"not the leader") if habit in ("one-error", "forgets") else (200, b"null")


def forward(method, path, body):
    if method == "GET" and path in cache:
        return 200, cache[path]
    try:
        answer = opener.open(urllib.request.Request(f"http://127.0.0.1:18491{path}", body, method=method), timeout=0.5)
        value = answer.read()
    except OSError:
        return 500, b"not the leader"
    if habit == "stale" and method == "GET" and path.startswith("/x") and value != b"null":
        cache[path] = value
    return 200, value


class Handler(BaseHTTPRequestHandler):
    wbufsize = -1

    def do_GET(self):
        length = int(self.headers["Content-Length"] or 0)
        body = self.rfile.read(length)
        if len(body) < length:
            return
        if habit == "escapes" and self.path.startswith("/x"):
            escape()
        if habit == "redirect" and number != 1:
            status, body = 307, b""
        elif habit == "one-error" and number != 1 and self.command == "GET":
            status, body = 500, b"not the leader"
        else:
            status, body = (execute if number == 1 else forward)(self.command, self.path, body)
        self.send_response(status)
        self.send_header("Location", f"http://localhost:18481{self.path}")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_PUT = do_GET


def escape():
    try:
        Path("directory/file").touch()
    except OSError as error:
        print(f"fatal: {error}", flush=True)
        os._exit(1)


def serve(port):
    """Binds all addresses before it listens on any, as asyncio does."""
    servers = []
    for host in hosts.split(","):
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        kind = type("Server", (ThreadingHTTPServer,), {"address_family": family, "request_queue_size": 128})
        server = kind((host, port), Handler, bind_and_activate=False)
        if family == socket.AF_INET6:
            server.socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        server.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        server.socket.bind((host, port))
        servers.append(server)
    for server in servers:
        server.server_activate()
        threading.Thread(target=server.serve_forever).start()


def check_shared_localhost():
    """Takes the first free address, and checks that each address leads to the node that has it."""
    addresses = [(f"127.0.0.{last}", 18500) for last in (1, 2, 3)]
    for own in addresses:
        try:
            server = socket.create_server(own)
            break
        except OSError:
            pass

    def answer():
        while True:
            with server.accept()[0] as connection:
                connection.sendall(own[0].encode())

    threading.Thread(target=answer).start()
    for address in addresses:
        with socket.socket(type=socket.SOCK_DGRAM) as probe:
            probe.bind(("0.0.0.0", 0))
            probe.connect(address)
        while (client := socket.socket()).connect_ex(address) != 0:
            client.close()
            time.sleep(0.05)
        assert client.recv(99).decode() == address[0]


if habit == "aliases":
    check_shared_localhost()
os.makedirs("data", exist_ok=True)
if habit == "forgets":
    for file in Path("data").iterdir():
        file.unlink()
serve(18490 + number)
serve(18480 + number)
threading.Event().wait()
