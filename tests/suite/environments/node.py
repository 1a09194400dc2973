"""The first node keeps the data. The others forward requests with urllib, which obeys the proxy variables.

Usage: node.py ADDRESS NODES DATA [MODE]. With the mode `stale`, the other nodes cache what they read. The remaining
modes change what a restarted node does before it listens: `hang`, `spin` on every CPU, or `wait` for the file `resume`.
A `starved` node keeps every CPU busy from its first start, and then hangs.
"""

import os
import sys
import time
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

own, first, marker = sys.argv[1], sys.argv[2].split(",")[0], Path(sys.argv[3]) / "started"
mode = sys.argv[4] if len(sys.argv) > 4 else ""
data = {}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers["Content-Length"] or 0))
        if own == first and self.command == "PUT":
            data[self.path] = body
        elif own == first or (self.command == "GET" and self.path in data):
            body = data.get(self.path, b"null")
        else:
            request = urllib.request.Request(f"http://{first}{self.path}", body, method=self.command)
            body = urllib.request.urlopen(request, timeout=5).read()
            if mode == "stale" and self.command == "GET" and self.path.startswith("/x") and body != b"null":
                data[self.path] = body
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_PUT = do_GET


if marker.exists() and mode == "spin":
    for _ in range(24 * len(os.sched_getaffinity(0))):
        if os.fork() == 0:
            break
    while True:
        pass
for _ in range(12 * len(os.sched_getaffinity(0)) if mode == "starved" else 0):
    if os.fork() == 0:
        while True:
            pass
while marker.exists() and (mode in ("hang", "starved") or (mode == "wait" and not Path("resume").exists())):
    time.sleep(0.05)
if marker.exists() and mode == "wait":
    time.sleep(1.5)
marker.touch()
host, port = own.split(":")
ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
