"""Drives the Python client for serve-clients.test.ts, which describes the commands."""
import asyncio, os, sys, time
from datetime import datetime
from quorum_lock import BackendsUnavailable, InvalidRequest, Lock, LockLost, NotLocked

form, address, key, *pairs = sys.argv[1:]
CONVERSIONS = {
    "waitMs": ("wait", lambda text: int(text) / 1000),
    "ttlMs": ("ttl", lambda text: int(text) / 1000),
    "scheduledAt": ("scheduled_at", datetime.fromisoformat),
    "label": ("label", str),
}
options = {CONVERSIONS[name][0]: CONVERSIONS[name][1](text) for name, text in (pair.split("=", 1) for pair in pairs)}
lease = None


def check():
    try:
        lease.check()
        return "valid"
    except LockLost:
        return "lost"


def job():
    print("locked", lease.token)
    while True:
        command = input()
        if command == "succeed":
            return
        if command == "fail":
            raise ValueError("disk full: café")
        if command == "exit":
            sys.exit(0)
        if command == "check":
            print(check())
        if command == "start-child":
            child = os.fork()
            if child == 0:
                time.sleep(60)
                os._exit(0)
            print(child)
        if command == "run-child":
            if os.fork() == 0:
                sys.exit(0 if check() == "lost" else 1)
            print("child exited with", os.wait()[1])


async def main():
    global lease
    async with Lock(key, address=address, **options) as lease:
        job()


RESULTS = {NotLocked: "held", BackendsUnavailable: "unavailable", InvalidRequest: "invalid", LockLost: "lost", ValueError: "failed"}
try:
    if form == "async":
        asyncio.run(main())
    else:
        with Lock(key, address=address, **options) as lease:
            job()
    print("succeeded, then", check())
except tuple(RESULTS) as error:
    print(RESULTS[type(error)])
