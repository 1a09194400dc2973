"""A client program for `reference_node.py`. Arguments: the node's address, and the CPU time that a start takes."""

import json
import socket
import sys
import time
from typing import Any

ANSWERS = {
    b"404": {"type": "ok", "value": None},
    b"409": {"type": "mismatch"},
    b"429": {"type": "fail", "error": "refused"},
    b"500": {"type": "info", "error": "no response from n2"},
}


def main() -> None:
    # As importing a database driver does.
    while time.process_time() < float(sys.argv[2]):
        pass
    host, port = sys.argv[1].split(":")
    stream = socket.create_connection((host, int(port))).makefile("rwb")
    for line in sys.stdin:
        operation = json.loads(line)
        method = {"read": "GET", "write": "PUT", "cas": "POST"}[operation["f"]]
        body = "" if method == "GET" else json.dumps(operation["value"])
        stream.write(f"{method} /{operation['key']} HTTP/1.1\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        stream.flush()
        status, length, _ = (stream.readline().split()[1:2] for _ in range(3))
        text = stream.read(int(length[0]))
        served = {"type": "ok", "value": json.loads(text) if text else operation.get("value")}
        answer: Any = ANSWERS.get(status[0], served)
        print(json.dumps({**answer, "in_reply_to": operation["msg_id"]}), flush=True)


if __name__ == "__main__":
    main()
