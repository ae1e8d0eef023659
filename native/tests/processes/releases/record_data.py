#!/usr/bin/env python3
"""Usage: record_data.py BINARY OUT.tar.gz

Records what a release stores. For each engine, the archive gets the data directories of a stopped and of a killed cluster of
three nodes, each with `expected.json`: the release's own responses to reads of all keys. One cluster also gets a backup.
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

    def __init__(self) -> None:
        self.paths: set[str] = set()

    def write(self, method: str, path: str, body: Any = None, port: int = PORTS[0]) -> Any:
        status, response = request(method, path, body, port)
        assert status == 200, (path, response)
        self.paths.add(path.partition("?")[0])
        return response

    def values(self, prefix: str, generation: str) -> None:
        for number, value in enumerate([0, "grüße", [1, None], {"a": {"b": 1.5}}, "m" * 6_000, "l" * 70_000]):
            self.write("PUT", f"{prefix}{generation}:{number}", {"value": value}, PORTS[number % 3])
        self.write("PUT", f"{prefix}{generation}:binary", bytes(range(256)))
        self.write("PUT", prefix + urllib.parse.quote("overwritten ü?%#"), {"value": generation})
        self.write("DELETE", f"{prefix}old:{0 if generation == 'old' else 1}")

    def conflict(self, key: str) -> None:
        context = self.write("PUT", EVENTUAL + key, {"value": 0})["context"]
        for port in PORTS[:2]:
            self.write("PUT", EVENTUAL + key, {"value": port, "context": context}, port)

    def ttls(self, prefix: str) -> None:
        self.write("PUT", f"{prefix}expiring{LONGEST_TTL}", {"value": 1})
        self.write("PUT", f"{prefix}expired?ttl_s=1", {"value": 1})
        wait_until(lambda: request("GET", f"{prefix}expired")[0] == 404)

    def crdts(self) -> None:
        for port in PORTS:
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


def record(binary: str, root: Path, engine: str, ending: signal.Signals) -> None:
    usage = subprocess.check_output([binary, "--help"], text=True)
    has_strong, has_redis = "\n  strong " in usage, "\n  counter " in usage
    prefixes = [EVENTUAL, STRONG] if has_strong else [EVENTUAL]
    nodes: list[subprocess.Popen[bytes]] = []

    def start() -> None:
        for number, port in enumerate(PORTS, 1):
            flags = [f"--node-id=node-{number}", f"--port={port}", f"--data-dir=node-{number}", f"--storage={engine}"]
            flags += ["--strategy=last:=lww", f"--seed-nodes=127.0.0.1:{PORTS[0]}"]
            flags += [f"{flag}={port + offset}" for flag, offset in REDIS_OFFSETS.items() if has_redis]
            nodes.append(subprocess.Popen([binary, "serve", *flags], cwd=root, stderr=subprocess.DEVNULL))
        for port in PORTS:
            wait_until(lambda: request("GET", "/gossip/members", port=port)[1]["alive_members"] == 3)
            wait_until(lambda: len(request("GET", "/api/v1/ring", port=port)[1]["nodes"]) == 3)
            wait_until(lambda: all(request("GET", f"{prefix}absent", port=port)[0] == 404 for prefix in prefixes))
            wait_until(lambda: not has_strong or request("GET", "/api/v1/strong/status", port=port)[1]["votes"])

    def stop(by: signal.Signals) -> None:
        for node in nodes:
            node.send_signal(by)
        while nodes:
            nodes.pop().wait()

    workload = Workload()
    try:
        # The restart moves the old generation from the write-ahead log into the engine's files.
        for generation in ["old", "new"]:
            stop(signal.SIGTERM)
            start()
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
        (root / "expected.json").write_text(json.dumps({path: request("GET", path) for path in sorted(workload.paths)}))
        if has_strong and root.name == "stopped-lsm":
            subprocess.run([binary, "backup", "backup", f"--endpoint=127.0.0.1:{PORTS[0]}"], cwd=root, check=True)
    finally:
        stop(ending)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as scratch, tarfile.open(sys.argv[2], "w:gz", format=tarfile.GNU_FORMAT) as archive:
        for state, ending in [("stopped", signal.SIGTERM), ("killed", signal.SIGKILL)]:
            for engine in ["lsm", "btree"]:
                directory = Path(scratch, f"{state}-{engine}")
                directory.mkdir()
                record(str(Path(sys.argv[1]).resolve()), directory, engine, ending)
                archive.add(directory, directory.name)
