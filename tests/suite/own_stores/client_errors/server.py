"""Two nodes that share their data, and print their addresses: server.py no-length|locked|302"""

import itertools
import json
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

quirk, data, lock, transactions = sys.argv[1], {}, threading.Lock(), itertools.count()


class Handler(BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def respond(self, status, body=b""):
        self.send_response(status)
        if quirk != "no-length":
            self.send_header("Content-Length", len(body))
        if status == 302:
            self.send_header("Location", f"http://{addresses[1]}{self.path}")
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.respond(200 if self.path in data else 404, data.get(self.path, b""))

    def do_PUT(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if quirk == "302" and self.server is servers[0]:
            return self.respond(302)
        if self.path != "/txn":
            data[self.path] = body
            return self.respond(200)
        if b"rehearsal" not in body and next(transactions) % 2:
            return self.respond(200, b"Error: database is locked")
        steps = json.loads(body)
        with lock:
            for step in steps:
                if step[0] == "r":
                    step[2] = data.get(step[1])
                else:
                    data[step[1]] = [*data.get(step[1], []), step[2]]
        return self.respond(200, json.dumps(steps).encode())


servers = [ThreadingHTTPServer(("127.0.0.1", 0), Handler) for _ in range(2)]
addresses = [f"127.0.0.1:{server.server_port}" for server in servers]
for server in servers:
    threading.Thread(target=server.serve_forever).start()
print(json.dumps(addresses), flush=True)
