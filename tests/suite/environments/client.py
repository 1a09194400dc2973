"""A client program for node.py. It uses urllib, which obeys the proxy variables."""

import http.client
import json
import sys
import urllib.request

for line in sys.stdin:
    operation = json.loads(line)
    if operation["f"] not in ("read", "write"):
        print(json.dumps({"type": "fail", "error": "unsupported", "in_reply_to": operation["msg_id"]}), flush=True)
        continue
    is_read = operation["f"] == "read"
    url, body = f"http://{sys.argv[1]}/{operation['key']}", json.dumps(operation["value"]).encode()
    try:
        request = urllib.request.Request(url, body, method="GET" if is_read else "PUT")
        answer = {"type": "ok", "value": json.loads(urllib.request.urlopen(request, timeout=0.8).read())}
    except (OSError, http.client.HTTPException, ValueError) as error:
        answer = {"type": "info", "error": repr(error)}
    print(json.dumps({**answer, "in_reply_to": operation["msg_id"]}), flush=True)
