"""Network namespaces that are joined by slow links. A process forwards the packets, so TCP behaves as on a real link."""

import collections
import contextlib
import ctypes
import fcntl
import multiprocessing
import os
import select
import struct
import subprocess
import time
from collections.abc import Iterator

ROUND_TRIP = 0.080
BYTES_PER_SECOND = 20e6 / 8
# A router's buffer, in seconds. Packets beyond it are dropped.
BUFFER = 0.100
CLONE_NEWNET, TUNSETIFF, TUN_WITHOUT_HEADER = 0x40000000, 0x400454CA, 0x1001
LIBC = ctypes.CDLL(None, use_errno=True)


def host(site: int) -> str:
    return f"10.77.{site}.1"


class Wan:
    def __init__(self, sites: int) -> None:
        self.home, self.namespaces, self.devices = os.open("/proc/thread-self/ns/net", os.O_RDONLY), [], []
        for site in range(sites):
            if LIBC.unshare(CLONE_NEWNET):
                raise SystemExit("creating network namespaces needs root")
            self.namespaces.append(os.open("/proc/thread-self/ns/net", os.O_RDONLY))
            self.devices.append(os.open("/dev/net/tun", os.O_RDWR))
            fcntl.ioctl(self.devices[-1], TUNSETIFF, struct.pack("16sH", b"wan", TUN_WITHOUT_HEADER))
            for command in ["link set lo up", "link set wan up txqueuelen 5000", f"address add {host(site)}/16 dev wan"]:
                subprocess.run(["ip", *command.split()], check=True)
        LIBC.setns(self.home, CLONE_NEWNET)
        # The bytes that each site has sent to each other one, including the headers.
        self.sent = [multiprocessing.RawArray("q", sites) for _ in range(sites)]
        self.is_cut = multiprocessing.RawValue("b", False)
        multiprocessing.Process(target=self.forward, daemon=True).start()

    @contextlib.contextmanager
    def at(self, site: int) -> Iterator[None]:
        """Sockets and processes that this thread creates meanwhile belong to a site."""
        LIBC.setns(self.namespaces[site], CLONE_NEWNET)
        try:
            yield
        finally:
            LIBC.setns(self.home, CLONE_NEWNET)

    def forward(self) -> None:
        links, busy_until = collections.defaultdict(collections.deque), collections.defaultdict(float)
        while True:
            now = time.monotonic()
            for (_, target), link in links.items():
                while link and link[0][0] <= now:
                    os.write(self.devices[target], link.popleft()[1])
            wait = min((link[0][0] - now for link in links.values() if link), default=None)
            for device in select.select(self.devices, [], [], wait)[0]:
                packet, source, now = os.read(device, 2048), self.devices.index(device), time.monotonic()
                pair = source, packet[18]
                if packet[0] >> 4 == 4 and not self.is_cut.value and busy_until[pair] < now + BUFFER:
                    busy_until[pair] = max(busy_until[pair], now) + len(packet) / BYTES_PER_SECOND
                    links[pair].append((busy_until[pair] + ROUND_TRIP / 2, packet))
                    self.sent[source][pair[1]] += len(packet)
