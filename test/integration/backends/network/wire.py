"""The network between two namespaces: python3 wire.py PID PID.

It gives each the interface "wire", and forwards their IPv4 packets. Each line on stdin replaces its settings, and is
acknowledged with a line on stdout. Not every kernel has netem, and Node can't create a TUN device.
"""
import collections, ctypes, fcntl, json, os, select, socket, struct, sys, time

CLONE_NEWNET, TUNSETIFF, TUN_WITHOUT_HEADER = 0x40000000, 0x400454CA, 0x1001


def interface_of(pid):
    if ctypes.CDLL(None).setns(os.open(f"/proc/{pid}/ns/net", os.O_RDONLY), CLONE_NEWNET) != 0:
        sys.exit("cannot enter the namespace")
    tun = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tun, TUNSETIFF, struct.pack("16sH", b"wire", TUN_WITHOUT_HEADER))
    return tun


one, other = map(interface_of, sys.argv[1:3])
settings = {"roundTripMs": 0, "unreachable": []}
under_way = collections.deque()
print("ready", flush=True)

while True:
    wait = max(0, under_way[0][0] - time.monotonic()) if under_way else None
    for source in select.select([0, one, other], [], [], wait)[0]:
        data = os.read(source, 65535)
        if source == 0:
            if not data:
                sys.exit()
            settings = json.loads(data)
            print("set", flush=True)
        elif not {socket.inet_ntoa(data[12:16]), socket.inet_ntoa(data[16:20])} & set(settings["unreachable"]):
            due = time.monotonic() + settings["roundTripMs"] / 2000
            under_way.append((due, other if source == one else one, data))
    while under_way and under_way[0][0] <= time.monotonic():
        _, target, packet = under_way.popleft()
        try:
            os.write(target, packet)
        except OSError:
            pass  # The interface is not up yet.
