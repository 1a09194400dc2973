"""A store of sets whose followers forward every request to the leader.

    python3 forwarding.py ADDRESS NUMBER BUG

The nodes share a directory, which holds one replica for each node and the leader's number. Acting
for the leader, a node appends to every replica and reads the leader's. With the bug `forget`, n2
empties its replica when it restarts.
"""

import os
import socket
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

address, number, bug = sys.argv[1:]
if bug == "forget" and number == "2" and os.path.exists("started-2"):
    os.truncate("replica-2", 0)
for name in (f"replica-{number}", f"started-{number}"):
    open(name, "a").close()


class Handler(BaseHTTPRequestHandler):
    def reply(self, body):
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    def do_GET(self):
        leader = os.readlink("leader")
        if self.path == "/status":
            return self.reply("yes" if leader == number else "no")
        with open(f"replica-{leader}") as replica:
            entries = [line.split() for line in replica]
        values = ",".join(value for key, value in entries if key == self.path)
        self.reply(f"[{values}]")

    def do_POST(self):
        value = self.rfile.read(int(self.headers["Content-Length"])).decode()
        for node in (1, 2, 3):
            with open(f"replica-{node}", "a") as replica:
                replica.write(f"{self.path} {value}\n")
        self.reply("")

    def log_message(self, *_):
        pass


class Server(ThreadingHTTPServer):
    def server_bind(self):
        # The inherited method looks up the host's name, and there is no DNS server.
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.socket.bind(self.server_address)


host, port = address.split(":")
Server((host, int(port)), Handler).serve_forever()
