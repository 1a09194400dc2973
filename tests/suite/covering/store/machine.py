"""The reference store's state machine, which has the operations of every built-in workload."""


class Rejected(Exception):
    """The operation had no effect."""


def is_read(f, value):
    if f == "txn":
        return all(step[0] == "r" for step in value)
    return f in ("read", "get", "fetch", "alive", "watch")


class Machine:
    """Applies operations. Each method is named after an operation, and returns its result."""

    def __init__(self, log=()):
        self.values, self.balances, self.queue, self.changes, self.addresses = {}, {}, [], [], []
        for record in log:
            self.replay(record)

    def replay(self, record):
        if record[0] != "view":
            self.apply(*record)

    def apply(self, f, key, value):
        return getattr(self, f)(key, value)

    def read(self, key, _):
        return self.values.get(key) if key else {f"a{n}": 0 for n in range(5)} | self.balances

    get = read

    def write(self, key, value):
        self.values[key] = value
        return value

    def cas(self, key, value):
        if self.values.get(key) != value[0]:
            raise Rejected
        self.values[key] = value[1]
        return value

    def append(self, key, value):
        self.values[key] = [*self.values.get(key, []), value]
        return value

    add = append

    def increment(self, key, value):
        self.values[key] = self.values.get(key, 0) + value
        return value

    def txn(self, _, steps):
        functions = {"r": self.read, "w": self.write, "append": self.append}
        return [[f, key, functions[f](key, value)] for f, key, value in steps]

    def transfer(self, _, value):
        for account, sign in (value["from"], -1), (value["to"], 1):
            self.balances[account] = self.balances.get(account, 0) + sign * value["amount"]
        return value

    def enqueue(self, _, value):
        self.queue.append(value)
        return value

    def dequeue(self, *_):
        return self.queue.pop(0) if self.queue else None

    def drain(self, *_):
        messages, self.queue = self.queue, []
        return messages

    def send(self, key, value):
        return self.append(key, [len(self.values.get(key, [])), value])

    def fetch(self, key, offset):
        # A request table has no consumer position to send, and an empty poll is always legal.
        return [] if offset is None else self.values.get(key, [])[offset:]

    # A lease may outlive its time to live. These leases end only when revoked, so clock faults cannot end one early.
    def grant(self, key, value):
        if key in self.values:
            raise Rejected
        self.values[key] = True
        return value

    def renew(self, key, value):
        if not self.values.get(key):
            raise Rejected
        return value

    def revoke(self, key, value):
        self.renew(key, value)
        self.values[key] = False

    def alive(self, key, _):
        return self.values.get(key, False)

    def put(self, key, value):
        self.changes.append([len(self.changes) + 1, key, value])
        return [len(self.changes), value]

    def watch(self, _, revision):
        events = self.changes[-30:] if revision is None else self.changes[max(revision, 1) - 1 :]
        return [{"events": events}] if events else []

    def join(self, address, is_strict):
        if address not in self.addresses:
            self.addresses.append(address)
        elif is_strict:
            raise Rejected

    def leave(self, address, _):
        self.addresses = [it for it in self.addresses if it != address]
