"""A Maelstrom node that keeps its state in lin-kv, so that it survives kills.

It crashes on any message that arrives before it is initialised. With `--forgetful`, it keeps its state in memory.
"""

import json
import sys
import time
import uuid

FORGETFUL = "--forgetful" in sys.argv
me, peers, waiting, memory = None, None, {}, {}
count = 0


def send(dest, body, then=None):
    global count
    count += 1
    waiting[count] = then
    line = json.dumps({"src": me, "dest": dest, "body": {**body, "msg_id": count}})
    # Most of the time, the output ends in the middle of a line.
    print(line[1:] if count > 1 else line, end="\n{", flush=True)


def update(change, then):
    """Replaces the state by `change(state)`, and calls `then` with the new state."""
    global memory
    if FORGETFUL:
        memory = change(memory)
        return then(memory)

    def replace(body):
        old = body.get("value", {})
        cas = {"type": "cas", "key": 0, "from": old, "to": change(old), "create_if_not_exists": True}
        send("lin-kv", cas, lambda body: then(cas["to"]) if body["type"] == "cas_ok" else update(change, then))

    send("lin-kv", {"type": "read", "key": 0}, replace)


def handle(src, body):
    global me, peers

    def answer(**fields):
        send(src, {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"], **fields})

    kind = body["type"]
    if kind == "init":
        time.sleep(0.1)
        me = body["node_id"]
        return answer()
    assert me
    if "in_reply_to" in body:
        waiting.pop(body["in_reply_to"])(body)
    elif kind == "topology":
        peers = body["topology"][me]
        answer()
    elif kind == "echo":
        answer(echo=body["echo"])
    elif kind == "generate":
        answer(id=count if FORGETFUL else str(uuid.uuid4()))
    elif kind == "broadcast":
        for peer in peers:
            send(peer, {"type": "hello"})
        update(lambda state: {**state, str(body["message"]): 1}, lambda _: answer())
    elif kind == "hello":
        assert peers is not None
    elif "key" in body:
        send("lin-kv", body, lambda reply: send(src, {**reply, "in_reply_to": body["msg_id"]}))
    else:
        update(lambda state: state, lambda state: answer(messages=[int(it) for it in state]))


for line in sys.stdin:
    message = json.loads(line)
    handle(message["src"], message["body"])
print('"src": "c0", "dest": "c0", "body": {"in_reply_to": 0}}')
