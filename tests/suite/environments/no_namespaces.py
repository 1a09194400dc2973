"""Runs a command as Docker's default seccomp profile would: without namespaces, mounts or `pidfd_getfd`.

With DENY=landlock, the kernel also seems to lack Landlock.
"""

import ctypes
import errno
import os
import platform
import signal
import struct
import sys

# unshare, setns, mount and pidfd_getfd
DENIED = {"x86_64": [272, 308, 165, 438], "aarch64": [97, 268, 40, 438]}[platform.machine()]
if os.environ.get("DENY") == "landlock":
    DENIED.append(444)
LOAD, IF_EQUAL, RETURN, FAIL, ALLOW = 0x20, 0x15, 0x06, 0x50000, 0x7FFF0000
PR_SET_NO_NEW_PRIVS, PR_SET_SECCOMP, MODE_FILTER = 38, 22, 2

code = [(LOAD, 0, 0, 0)]
for number in DENIED:
    code += [(IF_EQUAL, 0, 1, number), (RETURN, 0, 0, FAIL | errno.EPERM)]
code.append((RETURN, 0, 0, ALLOW))
buffer = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *instruction) for instruction in code))
libc = ctypes.CDLL(None)
assert libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0
assert libc.prctl(PR_SET_SECCOMP, MODE_FILTER, struct.pack("HP", len(code), ctypes.addressof(buffer)), 0, 0) == 0
signal.signal(signal.SIGPIPE, signal.SIG_DFL)
os.execvp(sys.argv[1], sys.argv[1:])
