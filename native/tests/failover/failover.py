"""Kills one of three nodes under redis-py and ioredis in cluster mode: first the Raft leader, then a follower.

Asserts that no acknowledged write is lost and that a lock never has two holders, and prints each client's pause.
`cargo xtask test --only failover` runs it. To measure another binary, set PYTHONPATH and NODE_PATH so that both libraries
are found, and run

    python3 failover.py BINARY FIRST_OF_NINE_FREE_PORTS

A client gets its name and the addresses of both ports. It prints one line for each event, with times in seconds of the
monotonic clock: `strong TIME KEY` and `eventual TIME KEY` for a write whose value is its key, `lock UNTIL SINCE` for the
time in which it held the lock, and `error TIME TEXT`.
"""

import contextlib
import json
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from pathlib import Path

import redis

HOST = "127.0.0.1"
TIMEOUT_S = 60
# The events of each kind that each client must report before a kill, and again after it.
EVENTS = 10
KINDS = ("strong", "eventual", "lock")
HERE = Path(__file__).parent
CLIENTS = {"redis-py": [sys.executable, HERE / "client.py"], "ioredis": ["node", HERE / "client.cjs"]}


def wait_until(what, condition):
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        with contextlib.suppress(OSError, redis.RedisError):
            if result := condition():
                return result
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.05)


class Node:
    def __init__(self, name, first_port):
        self.name, self.port, self.process = name, first_port, None
        self.ports = {"strong": first_port + 1, "eventual": first_port + 2}

    def start(self, binary, directory, seeds):
        flags = {
            "--node-id": self.name,
            "--port": self.port,
            "--redis-port": self.ports["strong"],
            "--redis-eventual-port": self.ports["eventual"],
            "--redis-standby-offset": 9,
            "--data-dir": directory / self.name,
            "--seed-nodes": ",".join(f"{HOST}:{seed.port}" for seed in seeds),
        }
        with open(directory / f"{self.name}.log", "ab") as log:
            self.process = subprocess.Popen([binary, "serve", *(f"{k}={v}" for k, v in flags.items())], stderr=log)

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def get(self, path):
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
            f"http://{HOST}:{self.port}{path}", timeout=TIMEOUT_S
        ) as response:
            return json.load(response)

    def connect(self, kind):
        return redis.Redis(HOST, self.ports[kind], protocol=2, decode_responses=True, socket_timeout=TIMEOUT_S)

    def advertised_ports(self):
        """Returns the strong ports in CLUSTER SLOTS, the primary's first."""
        with self.connect("strong") as connection:
            return [node[1] for node in connection.execute_command("CLUSTER", "SLOTS")[0][2:]]

    def is_settled(self):
        status = self.get("/api/v1/strong/status")
        is_voter = status["votes"] and status["leader"]
        return is_voter and len(self.get("/api/v1/layout")["active_versions"]) == 1 and len(self.advertised_ports()) == 3


class Client:
    def __init__(self, library, name, nodes):
        addresses = [",".join(str(node.ports[kind]) for node in nodes) for kind in ("strong", "eventual")]
        self.library, self.events = library, {kind: [] for kind in (*KINDS, "error")}
        # A client exits when its input is closed, so it cannot outlive this process.
        command = [*CLIENTS[library], name, *addresses]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self):
        for line in self.process.stdout:
            kind, at, detail = line.rstrip("\n").split(" ", 2)
            self.events[kind].append((float(at), detail))

    def has_progressed(self, since):
        assert self.process.poll() is None, f"{self.library} has exited"
        return all(sum(at > since for at, _ in self.events[kind]) >= EVENTS for kind in KINDS)

    def stop(self):
        self.process.stdin.close()
        self.process.wait(TIMEOUT_S)
        self.reader.join()

    def pause(self, kind, since):
        """Returns the longest time between two acknowledged writes that ended after `since`."""
        times = [at for at, _ in self.events[kind]]
        return max(later - earlier for earlier, later in zip(times, times[1:]) if later > since)


def check_safety(clients, survivors):
    for kind in ("strong", "eventual"):
        keys = [key for client in clients for _, key in client.events[kind]]
        for node in survivors:
            with node.connect(kind) as connection:
                values = [value for at in range(0, len(keys), 100) for value in connection.mget(keys[at : at + 100])]
            lost = [key for key, value in zip(keys, values, strict=True) if value != key]
            assert not lost, f"{node.name} lacks acknowledged {kind} writes: {lost}"
    held = sorted((float(since), until) for client in clients for until, since in client.events["lock"])
    overlaps = [(one, other) for one, other in zip(held, held[1:]) if other[0] < one[1]]
    assert not overlaps, f"the lock had two holders: {overlaps}"


def fail_over(role, nodes):
    """Kills a node with this role, if possible the one that the clients use, and returns it."""
    wait_until("the cluster has settled", lambda: all(node.is_settled() for node in nodes))
    with contextlib.ExitStack() as stack:
        clients = [Client(library, f"{role}:{library}", nodes) for library in CLIENTS]
        for client in clients:
            stack.callback(client.stop)
        wait_until("the clients work", lambda: all(client.has_progressed(0) for client in clients))
        leader = wait_until("there is a leader", lambda: nodes[0].get("/api/v1/strong/status")["leader"])
        primary = nodes[0].advertised_ports()[0]
        candidates = [node for node in nodes if (node.name == leader) == (role == "leader")]
        victim = max(candidates, key=lambda node: node.ports["strong"] == primary)
        killed_at = time.monotonic()
        victim.kill()
        dead_at = time.monotonic()
        wait_until("the clients work again", lambda: all(client.has_progressed(dead_at) for client in clients))
    check_safety(clients, [node for node in nodes if node is not victim])
    used = "used" if victim.ports["strong"] == primary else "did not use"
    print(f"killed {victim.name}, a {role} that the clients {used}:")
    for client in clients:
        pauses = ", ".join(f"{kind} {client.pause(kind, killed_at):.2f} s" for kind in ("strong", "eventual"))
        errors = [text for _, text in client.events["error"]]
        print(f"  {client.library}: paused {pauses}; {len(errors)} failed commands", *sorted(set(errors)), flush=True)
    return victim


def main(binary, first_port):
    # The first node bootstraps the cluster and leads it. Its name also makes it the primary for clients at HOST.
    nodes = [Node(name, int(first_port) + 3 * index) for index, name in enumerate(["node-2", "node-1", "node-3"])]
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        try:
            for node in nodes:
                node.start(binary, directory, nodes[:1])
            fail_over("leader", nodes).start(binary, directory, nodes)
            fail_over("follower", nodes)
        except Exception:
            for log in sorted(directory.glob("*.log")):
                print(log.name, *log.read_text().splitlines()[-10:], sep="\n  ", file=sys.stderr)
            raise
        finally:
            for node in nodes:
                node.kill()


if __name__ == "__main__":
    main(*sys.argv[1:])
