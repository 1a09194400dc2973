"""Hands out IDs in a header: ids.py HOST PORT DATA, or a gateway to such a server: ids.py HOST PORT DATA SERVER.

The server keeps its counter in memory, so it repeats IDs after a restart.
"""

import http.client
import itertools
import os
import socket
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

host, port, data, *server = sys.argv[1:]
with open(f"{data}/initialized") as file:
    print(f"uid {os.getuid()} on {socket.gethostname()} after {file.read().split()}", flush=True)
if server:
    socket.create_connection(server[0].split(":")).close()
counter = itertools.count()


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        if server:
            connection = http.client.HTTPConnection(server[0], timeout=0.8)
            connection.request("POST", "/", headers={"X-From": "gateway"})
            number = connection.getresponse().headers["X-Id"]
        else:
            number = next(counter)
        self.send_response_only(200 if self.headers["X-From"] == ("client" if server else "gateway") else 403)
        self.send_header("X-Id", number)
        self.send_header("Content-Length", 0)
        self.end_headers()


ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
