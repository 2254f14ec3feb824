"""Threads and tasks share one Lock."""
import asyncio, sys, time
from concurrent.futures import ThreadPoolExecutor
from quorum_lock import Lock

lock, holders, tokens = Lock("shared", wait=60, address=sys.argv[1]), [], []


def enter(lease):
    holders.append(lease)
    assert holders == [lease]
    tokens.append(int(lease.token))


def leave(lease):
    lease.check()
    holders.remove(lease)


def in_thread(_):
    with lock as lease:
        enter(lease)
        time.sleep(0.005)
        leave(lease)


async def in_task():
    async with lock as lease:
        enter(lease)
        await asyncio.sleep(0.005)
        leave(lease)


async def main():
    # A canceled waiter must not get the lock later and keep it.
    async with lock:
        waiter = asyncio.ensure_future(in_task())
        await asyncio.sleep(0)
        waiter.cancel()
    await asyncio.gather(*(in_task() for _ in range(10)))


with ThreadPoolExecutor(5) as pool:
    list(pool.map(in_thread, range(10)))
asyncio.run(main())
assert tokens == sorted(set(tokens))
with Lock("shared", wait=5, address=sys.argv[1]):
    print(len(tokens), "turns")
