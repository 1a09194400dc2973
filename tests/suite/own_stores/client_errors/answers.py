"""A linearizable store behind a gateway that damages or respells its answers, with a workload and a client.

    answers.py store ADDRESS HABIT...    the habit `stale` plants a stale read
    answers.py workload KIND...          logs its operations in generated.jsonl
    answers.py client ADDRESS

Values stay JSON text throughout, so that Python rounds no number.
"""

import base64
import http.client
import itertools
import json
import random
import re
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import quote, unquote

role, *habits = sys.argv[1:]
rng = random.Random(1)
versions = {}
lock = threading.Lock()
reads = itertools.count()

DAMAGE = {
    "cut": lambda body: body[: rng.randrange(1, len(body))],
    "infinity": lambda body: body[:-1] + ', "lag": Infinity}',
    "page": lambda body: "<!DOCTYPE html><html><style>p { margin: 0 }</style>Try again</html>",
    "heading": lambda body: "<h1>Service Unavailable</h1>",
    "notice": lambda body: "Notice: undefined index\n" + body,
    "twice": lambda body: body + body,
    "text": lambda body: "upstream connect error",
    "spaces": lambda body: "\ufeff " + body.replace('"n"', '"\\u006e"\r\n') + "\n",
}


def encode(text):
    is_number = text[0] in "-0123456789"
    if "json-text" in habits or ("quoted-numbers" in habits and is_number):
        return json.dumps(text)
    if "base64" in habits:
        return json.dumps(base64.b64encode(text.encode()).decode())
    if "doubles" in habits and is_number:
        return f"{float(text):.17g}"
    return text


def read(values, is_stale):
    if not values:
        return (404, "<html>Not found</html>") if "plain" in habits else (200, '{"n": 1, "state": "absent"}')
    text = values[0 if is_stale else -1]
    if "plain" in habits:
        return 200, json.loads(text) if text[0] == '"' else text
    return 200, f'{{"n": 1, "state": "found", "value": {encode(text)}}}'


def perform(method, key, body, is_smoke_test):
    values = versions.setdefault(key, [])
    if key == "id":
        values.append(None)
        dotted = "1.1" + "0" * len(values)
        if "dotted" in habits:
            return 200, dotted if "plain" in habits else f'"{dotted}"'
        return 200, str(2**100 + len(values))
    if method == "GET":
        return read(values, "stale" in habits and not is_smoke_test)
    if method == "PATCH":
        body = json.dumps(json.loads(values[-1] if values else '""') + json.loads(body))
    if method == "POST":
        old, body = body.split("\n")
        if values[-1:] != [old]:
            return 200, '{"n": 1, "state": "refused", "error": "mismatch", "m": 1}'
    elif "queues" in habits and not is_smoke_test and rng.random() < 0.4:
        return 202, '{"queued": true}'
    values.append(body)
    if "accepts" in habits or ("queues" in habits and not is_smoke_test and rng.random() < 0.4):
        return 202, '{"queued": true}'
    if "plain" in habits or ("creates" in habits and len(values) > 1):
        return 200, "<ok/>" if "xml" in habits else "OK"
    return 200, '{"n": 1, "state": "done", "done": true}'


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def answer(self):
        body = self.rfile.read(int(self.headers["Content-Length"] or 0)).decode()
        key, _, query = self.path.removeprefix("/kv/").partition("?")
        key, body = unquote(key), body or unquote(query)
        if self.command != "GET" and self.headers.get_all("Content-Length") is None:
            return 411, ""
        if len(self.headers.get_all("Content-Type", [])) > 1:
            return 415, ""
        if self.path == "/envelope":
            key, body = json.loads(body)
        is_smoke_test = "rehearsal" in key
        status, body = perform(self.command, key, body, is_smoke_test)
        damages = [DAMAGE[habit] for habit in habits if habit in DAMAGE]
        if "mostly" in habits:
            is_damaged = self.command == "GET" and next(reads) % 3 != 0
        else:
            is_damaged = damages and not is_smoke_test and ("always" in habits or rng.random() < 0.15)
        if is_damaged and not is_smoke_test:
            body = rng.choice(damages)(body)
        return status, body

    def do_GET(self):
        with lock:
            status, body = self.answer()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body.encode())))
        self.end_headers()
        self.wfile.write(body.encode())

    do_PUT = do_POST = do_PATCH = do_GET

    def log_message(self, *_):
        pass


VALUES = {
    "digits": lambda: f'"{rng.randrange(10**5, 10**6)}"',
    "digit": lambda: f'"{rng.randrange(1, 10)}"',
    "lookalikes": lambda: json.dumps(rng.choice(["true", "[1]", "1.50", "12e3", "-0", "{}", "é\\ \"", "[1", "a "])),
    "twins": lambda: rng.choice(["5", '"5"', "6", '"six"']),
    "few": lambda: str(rng.randrange(3)),
    "integers": lambda: str(rng.randrange(100, 1000)),
    "wide": lambda: str(rng.choice([-1, 1]) * (2**64 + rng.getrandbits(rng.randrange(1, 200)))),
    "fractions": lambda: repr(rng.random() * rng.choice([1, 1, 1e-320, 1e17])),
    "decimals": lambda: f"0.1{rng.getrandbits(90)}1",
    "nested": lambda: f'{{"id":[{2**80 + rng.getrandbits(8)},"7"]}}',
}


def generate():
    """Reads each value back at once, so that even a short run does."""
    keys = ["", ".", ".."] if "dots" in habits else ["a/b", "a%2Fb", "é ?#+", 'a"\\', "..."]
    kinds = [VALUES[habit] for habit in habits if habit in VALUES]
    write, read = ("append", "get") if "appends" in habits else ("write", "read")
    while True:
        for kind in kinds:
            key, value = json.dumps(rng.choice(keys)), kind()
            if "by-key" in habits:
                owned = f'{{"owner":"{value}"}}'
                key, value = rng.choice([('"a"', value), ('"b"', owned), ('"c"', value), ('"c"', owned)])
            yield f'{{"f":"{write}","key":{key},"value":{value}}}'
            yield f'{{"f":"{read}","key":{key},"value":null}}'


if role == "store":
    host, port = habits[0].split(":")
    ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
elif role == "workload":
    operations = generate()
    with open("generated.jsonl", "a", buffering=1) as log:
        for line in sys.stdin:
            assert "$number" not in line, line
            if json.loads(line)["type"] == "next":
                operation = next(operations)
                print(operation, file=log)
                print(operation, flush=True)
else:
    for line in sys.stdin:
        assert "$number" not in line, line
        request = json.loads(line)
        value = re.search('"value":(.*),"type"', line)[1]
        connection = http.client.HTTPConnection(habits[0])
        method = "GET" if request["f"] == "read" else "PUT"
        connection.request(method, "/kv/" + quote(request["key"], safe=""), value.encode())
        found = re.search('"value": (.*)}', connection.getresponse().read().decode())
        value = found[1] if found else value
        print(f'{{"type":"ok","value":{value},"in_reply_to":{request["msg_id"]}}}', flush=True)
