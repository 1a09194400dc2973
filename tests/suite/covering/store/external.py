"""Runs the reference store as external nodes.

    external.py serve COUNT DIRECTORY [SWITCH=VALUE ...]    prints the addresses, and runs until its input closes
    external.py start|kill|stop|pause|resume NUMBER         acts on one node

The serving process is the parent of every node, and signals only the process groups of children that it has not
reaped. A fault command therefore cannot reach any other process.
"""
import os
import select
import signal
import socket
import sys
import time

SIGNALS = {"kill": signal.SIGKILL, "stop": signal.SIGTERM, "pause": signal.SIGSTOP, "resume": signal.SIGCONT}
CONTROL = "control.socket"


def reserve_port(number):
    """Binds a free port without listening, so that no other process takes it while its node is down."""
    holder = socket.socket()
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind((f"127.0.0.{number}", 0))
    return holder


def serve(count, directory, switches):
    holders = {number: reserve_port(number) for number in range(1, count + 1)}
    addresses = {number: "{}:{}".format(*holder.getsockname()) for number, holder in holders.items()}
    nodes, children = ",".join(addresses.values()), {}

    def is_listening(number):
        with socket.socket() as probe:
            return probe.connect_ex(holders[number].getsockname()) == 0

    def has_exited(number):
        return os.waitid(os.P_PID, children[number], os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None

    def send(number, action):
        if number not in children:
            return
        os.killpg(children[number], SIGNALS[action])
        if action in ("kill", "stop"):
            os.killpg(children[number], signal.SIGCONT)
            os.waitpid(children.pop(number), 0)
            while is_listening(number):
                time.sleep(0.01)

    def start(number):
        if number in children and not has_exited(number):
            return
        send(number, "kill")
        command = [sys.executable, "-BES", "node.py", addresses[number], nodes, f"{directory}/n{number}"]
        log = (os.POSIX_SPAWN_OPEN, 1, f"n{number}.log", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
        files = [log, (os.POSIX_SPAWN_DUP2, 1, 2)]
        command += [f"number={number}", *switches]
        children[number] = os.posix_spawn(command[0], command, os.environ, file_actions=files, setpgroup=0)

    control = socket.socket(socket.AF_UNIX)
    control.bind(CONTROL)
    control.listen()
    try:
        for number in addresses:
            start(number)
        while not all(is_listening(number) or has_exited(number) for number in addresses):
            time.sleep(0.02)
        print(nodes, flush=True)
        while sys.stdin not in select.select([sys.stdin, control], [], [])[0]:
            with control.accept()[0] as connection:
                action, number = connection.recv(64).decode().split()
                if action == "start":
                    start(int(number))
                else:
                    send(int(number), action)
    finally:
        for number in addresses:
            send(number, "kill")


if sys.argv[1] == "serve":
    serve(int(sys.argv[2]), sys.argv[3], sys.argv[4:])
else:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(CONTROL)
        connection.sendall(" ".join(sys.argv[1:]).encode())
        connection.recv(1)
