"""Measures regions of three nodes over slow links: see "Regions" in docs/performance.md. Needs Linux and root.

usage: measure.py BINARY REGIONS PARTITION_SECONDS
"""

import base64
import http.client
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any

from wan import BYTES_PER_SECOND, Wan, host

NAMES, PORTS = ["eu", "us", "asia"], [8081, 8082, 8083]
RATE, SECONDS, BACKLOG_KEYS, VALUE_BYTES = 500, 10, 40_000, 1_000
# All regions share the cores of one machine, so latency at the full rate would measure their contention.
LIGHT_RATE = 100


def wait_until(condition: Callable[[], bool], seconds: float = 300) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.1)


def random_text() -> str:
    """Returns a value that LZ4 cannot compress."""
    return base64.b64encode(os.urandom(VALUE_BYTES * 3 // 4)).decode()


class Cluster:
    def __init__(self, binary: str, wan: Wan, root: str, memory: str) -> None:
        """Only the first region uses the disk at `root`, which it would not share with the others in a deployment."""
        self.binary, self.wan, self.root, self.memory = binary, wan, root, memory
        self.processes, self.connections = [], {}

    def sites(self) -> range:
        return range(len(self.processes) // len(PORTS))

    def request(self, site: int, method: str, path: str, body: Any = None, port: int = PORTS[0]) -> tuple[int, Any]:
        connection = self.connections.setdefault((site, port), http.client.HTTPConnection(host(site), port))
        try:
            with self.wan.at(site):
                connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json"})
        except ConnectionRefusedError:
            connection.close()
            return 0, {}
        response = connection.getresponse()
        return response.status, json.loads(response.read())

    def everywhere(self, path: str) -> list[Any]:
        return [self.request(site, "GET", path, port=port)[1] for site in self.sites() for port in PORTS]

    def spawn(self, site: int, arguments: str, **options: Any) -> subprocess.Popen:
        with self.wan.at(site):
            return subprocess.Popen([self.binary, *arguments.split()], **options)

    def add_region(self) -> None:
        site = len(self.sites())
        for port in PORTS:
            name = f"{NAMES[site]}-{port % 10}"
            flags = f"--node-id {name} --region {NAMES[site]} --listen {host(site)} --port {port} --insecure"
            flags += f" --data-dir {self.memory if site else self.root}/{name} --seed-node {host(0)}:{PORTS[0]}"
            with open(f"{self.root}/{name}.log", "w") as log:
                self.processes.append(self.spawn(site, f"serve {flags}", stderr=log, preexec_fn=lambda: os.nice(10 * site)))
        count = len(self.processes)
        wait_until(lambda: all(it.get("alive_members") == count for it in self.everywhere("/gossip/members")))
        if site:
            command = f"layout apply --add-region {NAMES[site]} --yes --endpoint {host(0)}:{PORTS[0]}"
            wait_until(lambda: self.spawn(0, command, stdout=subprocess.DEVNULL).wait() == 0)
        layouts = lambda: self.everywhere("/api/v1/layout")
        wait_until(lambda: all(len(it["owners"]) == count and len(it["active_versions"]) == 1 for it in layouts()))

    def bench(self, site: int, flags: str) -> subprocess.Popen:
        endpoints = ",".join(f"{host(site)}:{port}" for port in PORTS)
        command = f"bench --json --keys 2000 --connections 16 --endpoint {endpoints} {flags}"
        return self.spawn(site, command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)

    def wait_delivered(self) -> None:
        statuses = lambda: self.everywhere("/api/v1/status")
        wait_until(lambda: not any(region["pending_keys"] for it in statuses() for region in it["regions"]))

    def resident_megabytes(self) -> int:
        pages = max(int(open(f"/proc/{it.pid}/statm").read().split()[1]) for it in self.processes)
        return pages * os.sysconf("SC_PAGE_SIZE") >> 20


def result(bench: subprocess.Popen) -> Any:
    return json.loads(bench.communicate()[0])


def measure_latency(cluster: Cluster) -> None:
    for what, share in [("reads", 1), ("writes", 0)]:
        figures = result(cluster.bench(0, f"--rate {LIGHT_RATE} --for {SECONDS}s --read-share {share}"))
        assert not figures["failed"], figures
        print(f"{len(cluster.sites())} region(s), {what}: p50 {figures[what]['p50_us']} µs, p99 {figures[what]['p99_us']} µs")
    cluster.wait_delivered()


def measure_visibility(cluster: Cluster) -> None:
    load, delays = cluster.bench(0, f"--rate {RATE} --for {2 * SECONDS}s --read-share 0 --no-preload"), []
    while load.poll() is None:
        path, port = f"/api/v1/data/probe-{time.monotonic_ns()}", PORTS[len(delays) % len(PORTS)]
        assert cluster.request(0, "PUT", path, {"value": 1}, port)[0] == 200
        acknowledged = time.monotonic()
        while any(cluster.request(site, "GET", path, port=port)[0] != 200 for site in cluster.sites()[1:]):
            time.sleep(0.005)
        delays.append(1e3 * (time.monotonic() - acknowledged))
    delays.sort()
    p50, p99 = (delays[len(delays) * percent // 100] for percent in (50, 99))
    print(f"readable in all regions after: p50 {p50:.0f} ms, p99 {p99:.0f} ms, of {len(delays)} writes")
    cluster.wait_delivered()


def measure_traffic(cluster: Cluster) -> None:
    text = json.dumps([{"id": number, "status": "active", "tags": ["a", "b"]} for number in range(30)])[:VALUE_BYTES]
    for what, value in [("random", random_text), ("JSON", lambda: text)]:
        before, count = list(cluster.wan.sent[0]), 4 * RATE
        for number in range(count):
            assert cluster.request(0, "PUT", f"/api/v1/data/{what}-{number}", {"value": value()})[0] == 200
        cluster.wait_delivered()
        sent = [(cluster.wan.sent[0][site] - before[site]) // count for site in cluster.sites()[1:]]
        print(f"bytes on each link per {what} value of {VALUE_BYTES}: {sent}")


def fill_backlog(cluster: Cluster) -> None:
    for first in range(0, BACKLOG_KEYS, 200):
        puts = [{"put": f"backlog-{number}", "value": random_text()} for number in range(first, first + 200)]
        status, body = cluster.request(0, "POST", "/api/v1/batch", {"operations": puts})
        assert status == 200 and all(it["status"] == 200 for it in body["results"]), body


def measure_partition(cluster: Cluster, seconds: int) -> None:
    sites, increments, memory = cluster.sites(), 0, []
    assert cluster.request(0, "PUT", "/api/v1/data/deleted?regions=all", {"value": 1})[0] == 200
    cluster.wan.is_cut.value, ends = True, time.monotonic() + seconds
    assert cluster.request(1, "DELETE", "/api/v1/data/deleted")[0] == 200
    assert all(cluster.request(site, "PUT", "/api/v1/data/cart", {"value": site})[0] == 200 for site in sites)
    fill_backlog(cluster)
    while time.monotonic() < ends:
        assert all(cluster.request(site, "POST", "/api/v1/data/visits", {"add": 1})[0] == 200 for site in sites)
        increments += len(sites)
        memory.append(cluster.resident_megabytes())
        time.sleep(0.1)
    print(f"partition of {seconds} s: the largest node has {memory[::len(memory) // 5]} MB")
    before, began = cluster.wan.sent[0][1], time.monotonic()
    cluster.wan.is_cut.value = False
    cluster.wait_delivered()
    took = time.monotonic() - began
    used, useful = (size / took / BYTES_PER_SECOND for size in (cluster.wan.sent[0][1] - before, BACKLOG_KEYS * VALUE_BYTES))
    print(f"drained in {took:.1f} s: traffic is {used:.0%} of the link's rate, and the values alone {useful:.0%}")
    for site in sites:
        visits, cart, deleted = (cluster.request(site, "GET", f"/api/v1/data/{key}") for key in ["visits", "cart", "deleted"])
        assert (visits[1]["value"], len(cart[1]["siblings"]), deleted[0]) == (increments, len(sites), 404)


def main(binary: str, regions: int, partition_seconds: int) -> None:
    with tempfile.TemporaryDirectory() as root, tempfile.TemporaryDirectory(dir="/dev/shm") as memory:
        cluster = Cluster(binary, Wan(regions), root, memory)
        try:
            for _ in range(regions):
                cluster.add_region()
                measure_latency(cluster)
            measure_visibility(cluster)
            measure_traffic(cluster)
            measure_partition(cluster, partition_seconds)
        finally:
            for process in cluster.processes:
                process.kill()
                process.wait()


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), int(sys.argv[3]))
