"""A node for Maelstrom's workload `kafka`. It keeps its logs by itself; with `--shared` all nodes keep them in `lin-kv`.
After `--bug` stands the name of a bug."""
import json
import sys

BUG = sys.argv[sys.argv.index("--bug") + 1] if "--bug" in sys.argv else None
SHARED = "--shared" in sys.argv
me, waiting, count = None, {}, 0
# What `lin-kv` would keep: of each log its [offset, message] pairs, and the offset that was committed.
own = {}


def send(dest, body, then=None):
    """Sends a message; `then` gets the body of the answer."""
    global count
    count += 1
    if then:
        waiting[count] = then
    message = {"src": me, "dest": dest, "body": {**body, "msg_id": count}}
    print(json.dumps(message), flush=True)


def read(key, default, then):
    """Calls `then` with the value of a key."""
    if not SHARED:
        return then(own.get(key, default))
    send("lin-kv", {"type": "read", "key": key}, lambda body: then(body.get("value", default)))


def change(key, default, new, done):
    """Replaces a value by what `new` makes of it, and tries again if somebody was faster."""

    def replace(old):
        value = new(old)
        if not SHARED:
            own[key] = value
            return done(value)
        cas = {"type": "cas", "key": key, "from": old, "to": value, "create_if_not_exists": True}
        send("lin-kv", cas, lambda body: done(value) if body["type"] == "cas_ok"
             else change(key, default, new, done))

    read(key, default, replace)


def read_all(keys, default, then, found=None):
    """Calls `then` with the values of several keys."""
    found = found or {}
    left = [key for key in keys if key not in found]
    if not left:
        return then(found)
    read(left[0], default, lambda value: read_all(keys, default, then, {**found, left[0]: value}))


def append(body, answer):
    message = body["msg"]
    is_struck = message % 7 == 0

    def new(log):
        # Offsets may be sparse.
        offset = log[-1][0] + 2 + message % 2 if log else 0
        if BUG == "backwards" and not log:
            # Leaves room below, because no poll returns a negative offset.
            offset = 100
        if BUG == "same-offset" and is_struck and log:
            offset = log[-1][0]
        if BUG == "backwards" and is_struck and log:
            offset = log[0][0] - 1
        log = sorted(log + [[offset, message]])
        return log[-5:] if BUG == "forgets" else log

    def done(log):
        offset = next(offset for offset, it in log if it == message)
        if BUG == "refuses" and is_struck:
            return answer({"type": "error", "code": 11, "text": "try later"})
        answer({"type": "send_ok", "offset": offset})

    if BUG == "loses" and is_struck:
        return read("log-" + body["key"], [], lambda log: answer(
            {"type": "send_ok", "offset": log[-1][0] + 1 if log else 0}))
    change("log-" + body["key"], [], new, done)


def poll(offsets, answer):
    def done(logs):
        messages = {}
        for key, start in offsets.items():
            start = 0 if BUG == "repeats" else start
            new = [pair for pair in logs["log-" + key] if pair[0] >= start]
            if BUG == "lags" and me == "n0":
                new = [pair for pair in new if pair[1] % 7]
            if BUG == "skips" and start > 0:
                new = new[1:]
            # A node may send less than it has.
            messages[key] = new[:8]
        answer({"type": "poll_ok", "msgs": messages})

    read_all(["log-" + key for key in offsets], [], done)


def commit(offsets, answer):
    """One log after the other."""
    if not offsets:
        return answer({"type": "commit_offsets_ok"})
    (key, offset), *others = offsets.items()
    keep = min if BUG == "commits-back" else max
    change("commit-" + key, 0, lambda old: keep(old, offset), lambda _: commit(dict(others), answer))


def committed(keys, answer):
    def done(found):
        ahead = 9 if BUG == "commits-ahead" else 0
        answer({"type": "list_committed_offsets_ok",
                "offsets": {key: found["commit-" + key] + ahead for key in keys}})

    read_all(["commit-" + key for key in keys], 0, done)


def handle(src, body):
    global me

    def answer(reply):
        send(src, {**reply, "in_reply_to": body["msg_id"]})

    kind = body["type"]
    if body.get("in_reply_to"):
        waiting.pop(body["in_reply_to"])(body)
    elif kind == "init":
        me = body["node_id"]
        answer({"type": "init_ok"})
    elif kind == "send":
        append(body, answer)
    elif kind == "poll":
        poll(body["offsets"], answer)
    elif kind == "commit_offsets":
        commit(body["offsets"], answer)
    elif kind == "list_committed_offsets":
        committed(body["keys"], answer)


for line in sys.stdin:
    message = json.loads(line)
    handle(message["src"], message["body"])
