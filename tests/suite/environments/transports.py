"""Usage: transports.py HOST FIRST_HOST TRANSPORT SHARED_DIRECTORY [SURVEY...]

A store whose first node has the data. The others reach it over TRANSPORT. With SURVEY, which is the port and the Unix
socket of a service outside, a node first prints the results of various system calls.
"""

import ctypes
import errno
import json
import os
import select
import socket
import struct
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

host, first, transport, shared, *survey = sys.argv[1:]
PORT, PEER_PORT, TIMEOUT = 18473, 18474, 0.5
libc = ctypes.CDLL(None, use_errno=True)
data = {}


def execute(request):
    key, *value = json.loads(request)
    if value:
        data[key] = value[0]
    return json.dumps(data.get(key)).encode()


def serve_peers():
    if "udp" in transport:
        server = socket.socket(type=socket.SOCK_DGRAM)
        server.bind(("0.0.0.0", PEER_PORT))
        while True:
            request, sender = server.recvfrom(999)
            server.sendto(execute(request), sender)
    if transport == "unix":
        server = socket.create_server(f"{shared}/socket", family=socket.AF_UNIX)
    else:
        server = socket.create_server(("::", PEER_PORT), family=socket.AF_INET6, dualstack_ipv6=True)
    while True:
        threading.Thread(target=serve_connection, args=[server.accept()[0]]).start()


def serve_connection(connection):
    with connection:
        while request := connection.recv(999):
            connection.sendall(execute(request))


def sockaddr(ip, port):
    family = struct.pack("H", socket.AF_INET)
    return ctypes.create_string_buffer(family + struct.pack("!H4s8x", port, socket.inet_aton(ip)))


REUSED_ADDRESS = sockaddr(first, PEER_PORT)
kept = threading.local()


def send_batch(client, request):
    text = ctypes.create_string_buffer(request)
    vector = ctypes.create_string_buffer(struct.pack("PN", ctypes.addressof(text), len(request)))
    header = struct.pack("PIPN32x", ctypes.addressof(REUSED_ADDRESS), 16, ctypes.addressof(vector), 1)
    assert libc.sendmmsg(client.fileno(), ctypes.create_string_buffer(header), 1, 0) == 1


def forward(request):
    if transport == "kept-tcp":
        # A new connection follows a failure, so that no late answer is taken for the next one.
        client = kept.__dict__.pop("client", None) or socket.create_connection((first, PEER_PORT), TIMEOUT)
        client.sendall(request)
        answer, kept.client = client.recv(999), client
        return answer
    family = {"unix": socket.AF_UNIX, "tcp6": socket.AF_INET6}.get(transport, socket.AF_INET)
    with socket.socket(family, socket.SOCK_DGRAM if "udp" in transport else socket.SOCK_STREAM) as client:
        if transport == "blocking-tcp":
            client.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, struct.pack("ll", 0, int(TIMEOUT * 1e6)))
            if libc.connect(client.fileno(), REUSED_ADDRESS, 16) != 0:
                raise TimeoutError
            assert REUSED_ADDRESS.raw == sockaddr(first, PEER_PORT).raw
        if transport == "retried-tcp":
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 100)
            if client.connect_ex((first, PEER_PORT)) != 0:
                client.connect((first, PEER_PORT))
        if transport == "bound-udp":
            client.bind((host, 0))
        if transport == "fixed-udp":
            client.bind((host, PEER_PORT + 10 + client.fileno()))
        client.settimeout(TIMEOUT)
        special = {"unix": f"{shared}/socket", "tcp6": (f"::ffff:{first}", PEER_PORT)}
        address = special.get(transport, (first, PEER_PORT))
        if transport == "udp":
            client.sendto(request, address)
        elif transport == "udp-message":
            client.sendmsg([request], [], 0, address)
        elif transport == "udp-batch":
            send_batch(client, request)
        else:
            if transport not in ("blocking-tcp", "retried-tcp"):
                client.connect(address)
            assert transport == "unix" or client.getpeername()[:2] == address
            assert transport == "unix" or client.getsockname()[0].endswith(host)
            client.sendall(request)
        return client.recv(999)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        request = self.rfile.read(int(self.headers["Content-Length"]))
        try:
            status, body = 200, (execute if host == first else forward)(request)
        except OSError:
            status, body = 504, b""
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def reach_own(listen_at, connect_to, family=socket.AF_INET):
    with (
        socket.create_server((listen_at, PEER_PORT + 1), family=family) as server,
        socket.create_connection((connect_to, PEER_PORT + 1), 9) as client,
    ):
        assert client.getpeername()[0] == connect_to
        server.accept()[0].close()


def listen_twice(*addresses):
    servers = []
    for ip in addresses:
        family = socket.AF_INET6 if ":" in ip else socket.AF_INET
        servers.append(socket.create_server((ip, PEER_PORT + 2), family=family))


def probe_port():
    for _ in range(2):
        with socket.socket() as probe:
            probe.bind((host, PEER_PORT + 3))


def take_over(path):
    try:
        socket.socket(socket.AF_UNIX).bind(path)
    except OSError:
        socket.socket(socket.AF_UNIX).connect(path)


def send_datagram(ip, port):
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.sendto(b"?", (ip, port))


def connect_without_blocking(ip, then):
    """Connects to a closed port, and returns the errors of that call and of `then`."""
    with socket.socket() as client:
        client.setblocking(False)
        address = (ip, PEER_PORT + 4)
        code = client.connect_ex(address)
        select.select([], [client], [], 9)
        try:
            later = then(client, address)
        except OSError as error:
            later = error.errno
        return [errno.errorcode.get(number, number) for number in (code, later)]


def pending_error(client, _):
    return client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)


def connect_after_refusal(timeout):
    with socket.socket() as client:
        client.settimeout(timeout)
        address = (host, PEER_PORT + 5)
        codes = [client.connect_ex(address) != 0 for _ in range(4)]
        with socket.create_server(address) as server:
            codes.append(any(client.connect_ex(address) == 0 for _ in range(3)))
            client.sendall(b"?")
            with server.accept()[0] as accepted:
                return codes, accepted.recv(1), client.getpeername() == address


def connect_once_it_listens(client, address):
    with socket.create_server(address):
        return client.connect_ex(address)


def look_up_route(ip, port=PEER_PORT + 4, binds=False):
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        if binds:
            probe.bind(("0.0.0.0", 0))
        probe.connect((ip, port))
        return probe.getpeername() == (ip, port), probe.getsockname()[0] == host or ip == "127.0.0.1"


def send_when_connected(ip, port):
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.connect((ip, port))
        return client.send(b"?")


def print_survey(port, path):
    calls = {
        "own address": lambda: reach_own(host, host),
        "localhost": lambda: reach_own("127.0.0.1", "127.0.0.1"),
        "wildcard from localhost": lambda: reach_own("0.0.0.0", "127.0.0.1"),
        "localhost from outside": lambda: reach_own("127.0.0.1", host),
        "both families": lambda: listen_twice("0.0.0.0", "::"),
        "localhost and own address": lambda: listen_twice("127.0.0.1", host),
        "same address": lambda: listen_twice(host, host),
        "port probe": probe_port,
        "foreign address": lambda: listen_twice("192.0.2.1"),
        "service on localhost": lambda: socket.create_connection(("127.0.0.1", port), 9),
        "service at own address": lambda: socket.create_connection((host, port), 9),
        "service at first node": lambda: socket.create_connection((first, port), 9),
        "service on a Unix socket": lambda: socket.socket(socket.AF_UNIX).connect(path),
        "datagrams to the service": lambda: [send_datagram(ip, port) for ip in ("127.0.0.1", host, first)],
        "connected datagrams": lambda: [send_when_connected(ip, port) for ip in ("127.0.0.1", host, first)],
        "refusal by a peer": lambda: connect_without_blocking(first, pending_error),
        "refusal by itself": lambda: connect_without_blocking(host, pending_error),
        "refusal by localhost": lambda: connect_without_blocking("127.0.0.1", pending_error),
        "refusal, then connect": lambda: connect_without_blocking(first, socket.socket.connect_ex),
        "refusal, then peer": lambda: connect_without_blocking(first, lambda client, _: client.getpeername()),
        "refusal, then send": lambda: connect_without_blocking(first, lambda client, _: client.send(b"?")),
        "refusal, then success": lambda: connect_after_refusal(None),
        "refusal, then success with a timeout": lambda: connect_after_refusal(9),
        "route to a peer": lambda: look_up_route(first),
        "route to itself": lambda: look_up_route(host),
        "route to localhost": lambda: look_up_route("127.0.0.1"),
        "route of a bound socket": lambda: look_up_route("127.0.0.1", binds=True),
        "refusal, then a server": lambda: connect_without_blocking(host, connect_once_it_listens),
        "peer of a new socket": lambda: socket.socket().getpeername(),
    }
    for name, call in calls.items():
        try:
            print(f"survey: {name}: {call()}", flush=True)
        except OSError as error:
            print(f"survey: {name}: {errno.errorcode[error.errno]}", flush=True)


if os.environ.get("RULE") == "duplicate":
    duplicate = socket.socket().dup()
    socket.socket()
    duplicate.listen()
if os.environ.get("RULE") == "localhost":
    own = socket.socket(type=socket.SOCK_DGRAM)
    own.bind(("127.0.0.1", PEER_PORT))
    send_datagram("127.0.0.1", PEER_PORT)
if os.environ.get("RULE") == "taken":
    take_over("service")
if survey:
    print_survey(int(survey[0]), survey[1])
if os.environ.get("RULE") == "debugging":
    libc.prctl(4, 0)  # PR_SET_DUMPABLE
if host == first:
    threading.Thread(target=serve_peers, daemon=True).start()
ThreadingHTTPServer(("0.0.0.0", PORT), Handler).serve_forever()
