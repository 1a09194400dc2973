"""Registers over HTTPS. usage: server.py HOST:PORT[,...] [OPTION=VALUE ...]

The first address keeps the data, and the others redirect to it by name. Prints the ports once it listens.

    certificate=FILE key=FILE    without them, the server speaks plain HTTP
    ca=FILE                      requires a client certificate
    version=1.2                  the latest TLS version
    token=TEXT                   requires this header, and repeats it wherever it can
    bug=stale                    ignores every third write after the smoke test
"""
import contextlib
import json
import ssl
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

options = dict(it.split("=", 1) for it in sys.argv[2:])
data, lock, writes = {}, threading.Lock(), []


def perform(method, path, body):
    if "rehearsal" not in path and path != "/ready":
        writes.append(method)
        if "token" in options and len(writes) % 5 == 0:
            return 500, f"{'.' * 110}{options['token']}"
        if options.get("bug") and method == "PUT" and len(writes) % 3 == 0:
            return 200, None
    if method == "PUT":
        data[path] = json.loads(body)
    return 200, data.get(path)


class Handler(BaseHTTPRequestHandler):
    protocol_version, wbufsize = "HTTP/1.1", -1

    def answer(self):
        body = self.rfile.read(int(self.headers["Content-Length"] or 0))
        if self.headers["Token"] != options.get("token"):
            status, answer = 403, f"wrong token {self.headers['Token']}"
        elif self.server is not servers[0] and self.path != "/ready":
            status, answer = 307, None
        else:
            with lock:
                status, answer = perform(self.command, self.path, body)
        self.send_response(status)
        self.send_header("Location", f"https://localhost:{servers[0].server_port}{self.path}")
        self.send_header("Content-Length", str(len(json.dumps(answer))))
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    do_GET = do_PUT = answer

    def log_message(self, *_):
        pass


class Server(ThreadingHTTPServer):
    request_queue_size = 128

    def server_bind(self):
        self.socket.bind(self.server_address)
        self.server_port = self.socket.getsockname()[1]

    def finish_request(self, request, address):
        if "certificate" in options:
            request = context.wrap_socket(request, server_side=True, do_handshake_on_connect=False)
        with contextlib.suppress(OSError):
            Handler(request, address, self)


context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
if "certificate" in options:
    context.load_cert_chain(options["certificate"], options["key"])
if "ca" in options:
    context.load_verify_locations(options["ca"])
    context.verify_mode = ssl.CERT_REQUIRED
if "version" in options:
    context.maximum_version = ssl.TLSVersion.TLSv1_2
servers = [Server((it.split(":")[0], int(it.split(":")[1])), Handler) for it in sys.argv[1].split(",")]
print(*(it.server_port for it in servers), flush=True)
print("options:", *options.values(), file=sys.stderr, flush=True)
for server in servers:
    threading.Thread(target=server.serve_forever).start()
threading.Event().wait()
