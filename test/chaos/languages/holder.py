"""Takes the lock again and again, and writes down each moment at which it may work."""
import os, random, sys, time
from quorum_lock import Lock, LockError

path, ports, mode = sys.argv[1], sys.argv[2].split(","), sys.argv[3]
log = os.open(path, os.O_APPEND | os.O_CREAT | os.O_WRONLY)
n = 0
while True:
    n += 1
    try:
        with Lock("shared", wait=5, address="127.0.0.1:" + random.choice(ports), ttl=2) as lock:
            is_long = random.random() < (0.3 if mode == "naive" else 0.01)
            for _ in range(300 if is_long else 3):
                at = time.monotonic_ns() // 1000
                if mode != "naive":
                    lock.check()
                os.write(log, f"{at} {lock.token} python{os.getpid()}-{n}\n".encode())
                time.sleep(0.01 if is_long else 0.002)
    except LockError as error:
        print(type(error).__name__, error, file=sys.stderr)
        time.sleep(0.05)
