#!/usr/bin/env python3
"""Usage: record_data.py BINARY OUT.tar.gz

Records what a release stores. For each engine, the archive gets the data directories of a stopped and of a killed cluster of
three nodes, each with `expected.json`: the release's own responses to reads of all keys. One cluster also gets a backup.
A release with regions adds a cluster of two regions, of which one has missed writes.
"""
import json
import signal
import socket
import subprocess
import sys
import tarfile
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

# The directories remember these addresses, so they are outside the ranges of `quorate_local::Ports`.
PORTS = [19101, 19102, 19103]
REDIS_OFFSETS = {"--redis-port": 10, "--redis-eventual-port": 20}
EVENTUAL, STRONG = "/api/v1/data/", "/api/v1/strong/data/"
LONGEST_TTL = "?ttl_s=315360000"


def request(method: str, path: str, body: Any = None, port: int = PORTS[0]) -> tuple[int, Any]:
    is_binary = isinstance(body, bytes)
    data = body if is_binary or body is None else json.dumps(body).encode()
    headers = {"content-type": "image/png" if is_binary else "application/json"}
    try:
        response = urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{port}{path}", data, headers, method=method))
    except urllib.error.HTTPError as error:
        response = error
    return response.status, json.load(response)


def wait_until(condition: Callable[[], bool]) -> None:
    for _ in range(600):
        try:
            if condition():
                return
        except (OSError, KeyError):
            pass
        time.sleep(0.1)
    sys.exit("timed out waiting for the cluster")


class Workload:
    """Writes one of everything that a release supports, and remembers the paths of the keys."""

    def __init__(self, ports: list[int]) -> None:
        self.ports = ports
        self.paths: set[str] = set()

    def write(self, method: str, path: str, body: Any = None, port: int = PORTS[0]) -> Any:
        status, response = request(method, path, body, port)
        assert status == 200, (path, response)
        self.paths.add(path.partition("?")[0])
        return response

    def values(self, prefix: str, generation: str) -> None:
        for number, value in enumerate([0, "grüße", [1, None], {"a": {"b": 1.5}}, "m" * 6_000, "l" * 70_000]):
            self.write("PUT", f"{prefix}{generation}:{number}", {"value": value}, self.ports[number % len(self.ports)])
        self.write("PUT", f"{prefix}{generation}:binary", bytes(range(256)))
        self.write("PUT", prefix + urllib.parse.quote("overwritten ü?%#"), {"value": generation})
        self.write("DELETE", f"{prefix}old:{0 if generation == 'old' else 1}")

    def conflict(self, key: str) -> None:
        context = self.write("PUT", EVENTUAL + key, {"value": 0})["context"]
        for port in self.ports[:2]:
            self.write("PUT", EVENTUAL + key, {"value": port, "context": context}, port)

    def ttls(self, prefix: str) -> None:
        self.write("PUT", f"{prefix}expiring{LONGEST_TTL}", {"value": 1})
        self.write("PUT", f"{prefix}expired?ttl_s=1", {"value": 1})
        wait_until(lambda: request("GET", f"{prefix}expired")[0] == 404)

    def crdts(self) -> None:
        for port in self.ports:
            changes = {"counter": {"add": port}, "set": {"insert": [str(port), "x"]}, "map": {"set": {str(port): [1]}}}
            for key, change in changes.items():
                self.write("POST", EVENTUAL + key, change, port)
        self.write("POST", EVENTUAL + "set", {"remove": ["x"]})

    def redis(self, prefix: str, flag: str, commands: list[str]) -> None:
        with socket.create_connection(("127.0.0.1", PORTS[0] + REDIS_OFFSETS[flag])) as connection:
            for command in commands:
                connection.sendall(f"{command}\r\n".encode())
                path = f"{prefix}redis%2F0%2F{command.split()[1]}"
                assert connection.recv(100)[:1] != b"-" and request("GET", path)[0] == 200, command
                self.paths.add(path)

    def save_responses(self, root: Path) -> None:
        (root / "expected.json").write_text(json.dumps({path: request("GET", path) for path in sorted(self.paths)}))


class Cluster:
    """The processes of a release, with their data directories in `root`."""

    def __init__(self, binary: str, root: Path) -> None:
        root.mkdir()
        self.binary, self.root = binary, root
        self.nodes: list[subprocess.Popen[bytes]] = []

    def start(self, name: str, port: int, flags: list[str]) -> None:
        flags = [f"--node-id={name}", f"--port={port}", f"--data-dir={name}", f"--seed-nodes=127.0.0.1:{PORTS[0]}", *flags]
        self.nodes.append(subprocess.Popen([self.binary, "serve", *flags], cwd=self.root, stderr=subprocess.DEVNULL))

    def stop(self, by: signal.Signals, keep: int = 0) -> None:
        for node in self.nodes[keep:]:
            node.send_signal(by)
        while self.nodes[keep:]:
            self.nodes.pop().wait()

    def run(self, *arguments: str) -> bool:
        return subprocess.run([self.binary, *arguments, f"--endpoint=127.0.0.1:{PORTS[0]}"], cwd=self.root).returncode == 0

    def change_layout(self, *flags: str) -> None:
        wait_until(lambda: self.run("layout", "apply", "--yes", *flags))
        wait_until(lambda: len(request("GET", "/api/v1/layout")[1]["active_versions"]) == 1)


def has_command(binary: str, name: str) -> bool:
    return f"\n  {name} " in subprocess.check_output([binary, "--help"], text=True)


def has_flag(binary: str, flag: str) -> bool:
    return f" {flag} " in subprocess.check_output([binary, "serve", "--help"], text=True)


def record(cluster: Cluster, engine: str, ending: signal.Signals) -> None:
    has_strong, has_redis, has_feed = (has_command(cluster.binary, name) for name in ["strong", "counter", "changes"])
    compression = ["--storage-compression=lz4"] if has_flag(cluster.binary, "--storage-compression") else []
    prefixes = [EVENTUAL, STRONG] if has_strong else [EVENTUAL]

    def start() -> None:
        for number, port in enumerate(PORTS, 1):
            flags = [f"--storage={engine}", "--strategy=last:=lww", *compression]
            flags += [f"{flag}={port + offset}" for flag, offset in REDIS_OFFSETS.items() if has_redis]
            cluster.start(f"node-{number}", port, flags)
        for port in PORTS:
            wait_until(lambda: request("GET", "/gossip/members", port=port)[1]["alive_members"] == 3)
            wait_until(lambda: len(request("GET", "/api/v1/ring", port=port)[1]["nodes"]) == 3)
            wait_until(lambda: all(request("GET", f"{prefix}absent", port=port)[0] == 404 for prefix in prefixes))
            wait_until(lambda: not has_strong or request("GET", "/api/v1/strong/status", port=port)[1]["votes"])

    workload = Workload(PORTS)
    try:
        # The restart moves the old generation from the write-ahead log into the engine's files.
        for generation in ["old", "new"]:
            cluster.stop(signal.SIGTERM)
            start()
            if has_feed and generation == "old":
                cluster.change_layout("--feed-retention=365d")
                cluster.change_layout("--write-quorum=3")
            for prefix in prefixes:
                workload.values(prefix, generation)
        workload.conflict("siblings")
        workload.conflict("last:writer")
        for prefix in prefixes if has_strong else []:
            workload.ttls(prefix)
        if has_redis:
            workload.crdts()
            commands = ["SET r:string a", "INCRBY r:number 3", "HSET r:hash a 1", "SADD r:set a b"]
            workload.redis(EVENTUAL, "--redis-eventual-port", commands)
            workload.redis(STRONG, "--redis-port", [*commands, "RPUSH r:list b a", "ZADD r:sorted 1.5 a"])
        workload.save_responses(cluster.root)
        if has_strong and cluster.root.name == "stopped-lsm":
            assert cluster.run("backup", "backup")
    finally:
        cluster.stop(ending)


def record_regions(cluster: Cluster) -> None:
    """Kills `us` before the new generation, which therefore stays in the outboxes of `eu`."""
    workload = Workload(PORTS[:2])
    try:
        for name, port in zip(["eu-1", "eu-2", "us-1"], PORTS):
            cluster.start(name, port, [f"--region={name[:2]}"])
        wait_until(lambda: request("GET", "/gossip/members")[1]["alive_members"] == 3)
        wait_until(lambda: len(request("GET", "/api/v1/ring")[1]["nodes"]) == 2)
        cluster.change_layout("--add-region=us")
        workload.values(EVENTUAL, "old")
        for port in workload.ports:
            wait_until(lambda: not any(it["pending_keys"] for it in request("GET", "/api/v1/status", port=port)[1]["regions"]))
        cluster.stop(signal.SIGKILL, keep=2)
        workload.values(EVENTUAL, "new")
        workload.crdts()
        workload.save_responses(cluster.root)
    finally:
        cluster.stop(signal.SIGKILL)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    release = str(Path(sys.argv[1]).resolve())
    with tempfile.TemporaryDirectory() as scratch, tarfile.open(sys.argv[2], "w:gz", format=tarfile.GNU_FORMAT) as archive:
        for state, ending in [("stopped", signal.SIGTERM), ("killed", signal.SIGKILL)]:
            for engine in ["lsm", "btree"]:
                record(Cluster(release, Path(scratch, f"{state}-{engine}")), engine, ending)
        if has_flag(release, "--region"):
            record_regions(Cluster(release, Path(scratch, "regions")))
        for directory in Path(scratch).iterdir():
            archive.add(directory, directory.name)
