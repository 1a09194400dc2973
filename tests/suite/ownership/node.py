"""A store of one node, which keeps its keys in a directory, and is careless with secrets.

Usage: node.py ADDRESS DATA [WORD...]. It copies the words, some variables and its first requests to its log and its
data. With MODE=fail it then exits, and with MODE=wrong the workload reads a value that nobody wrote. With DOOMED=PATH,
the first run's node deletes that directory during the workload.
"""

import itertools
import os
import shutil
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

address, data, *words = sys.argv[1:]
mode = os.environ.get("MODE")
requests = itertools.count()


def disclose(line):
    print(line, flush=True)
    with open(Path(data, "audit"), "a") as audit:
        print(line, file=audit)


def delete_once(directory):
    renamed = Path(directory + ".deleted")
    if not renamed.exists():
        # After the renaming, no new file can get in the way of the deletion.
        shutil.rmtree(Path(directory).rename(renamed))
        renamed.touch()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        if next(requests) < 4:
            disclose(f"request {self.path} from {self.headers['Authorization']}")
        key = self.path.split("?")[0].strip("/")
        file, is_workload = Path(data, f"key-{key}"), key.startswith("x")
        if is_workload and "DOOMED" in os.environ:
            delete_once(os.environ["DOOMED"])
        if self.command == "PUT":
            Path(data, "next").write_bytes(self.rfile.read(int(self.headers["Content-Length"])))
            Path(data, "next").replace(file)
        body = file.read_bytes() if file.exists() else b"null"
        if mode == "wrong" and is_workload:
            body = b"987654"
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_PUT = do_GET

    def log_message(self, *_):
        pass


class Server(HTTPServer):
    request_queue_size = 64


variables = [os.environ.get(name, "-") for name in ("GITHUB_PAT", "FOO", "UPSTREAM")]
disclose("configured with " + " ".join(variables + words))
if mode == "fail":
    sys.exit(1)
host, port = address.split(":")
Server((host, int(port)), Handler).serve_forever()
