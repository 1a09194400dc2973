"""Fails in the way that its argument names. See record.py."""

import asyncio
import os
import sys


def save():
    os.write(os.open("/dev/full", os.O_WRONLY), b"entry")


def apply():
    return sys.argv[5]


class Log:
    def __init__(self):
        save()
        self.file = sys.stdout

    def __del__(self):
        self.file.close()


async def in_group(*functions):
    async def call(function):
        function()

    async with asyncio.TaskGroup() as group:
        for function in functions:
            group.create_task(call(function))


match sys.argv[1]:
    case "runtime-index":
        apply()
    case "runtime-group":
        asyncio.run(in_group(apply))
    case "runtime-first-in-group":
        asyncio.run(in_group(apply, save))
    case "runtime-nested-group":
        raise ExceptionGroup("outer", [ExceptionGroup("inner", [KeyError("term")]), ValueError("late")])
    case "runtime-in-handler":
        try:
            save()
        except OSError:
            apply()
    case "reported-write":
        save()
    case "reported-finaliser":
        Log()
    case "reported-group":
        asyncio.run(in_group(save))
    case "reported-cause":
        try:
            save()
        except OSError as error:
            raise RuntimeError("cannot save") from error
    case "unfamiliar-exception":
        raise RuntimeError(f"commit index {os.getpid()} is beyond the log's end")
    case "unfamiliar-after-error":
        try:
            save()
        except OSError as error:
            print("retrying:", error, file=sys.stderr)
        raise AssertionError("slot is already taken")
