"""Measures the gain and cost of compression on one node: measure.py BINARY. Prints the tables of docs/compression.md."""

import http.client
import json
import os
import random
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

TOTAL_BYTES = 50_000_000


def document(size):
    """Returns JSON of about this size: orders with random IDs, prices and dates."""
    order = lambda: {"id": f"{random.getrandbits(64):016x}", "status": random.choice(["open", "paid", "shipped"]),
                     "price": random.randrange(100_000) / 100, "created": f"2026-03-{random.randint(1, 28):02}T09:30:00Z"}
    return json.dumps({"value": [order() for _ in range(size // 100)]}).encode()


@contextmanager
def node(directory, *flags):
    """Yields a function that sends requests, and returns the node's CPU time in µs and the response's size for each."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    command = [sys.argv[1], "serve", f"--port={port}", "--node-id=a", f"--data-dir={directory}", "--durability=os", *flags]
    process = subprocess.Popen(command, stderr=subprocess.DEVNULL)
    cpu = lambda: sum(map(int, Path(f"/proc/{process.pid}/stat").read_text().split()[13:15])) * 1e6 / os.sysconf("SC_CLK_TCK")

    def send(method, bodies, headers={}):
        connection, before, received = http.client.HTTPConnection("127.0.0.1", port), cpu(), 0
        for number, body in enumerate(bodies):
            connection.request(method, f"/api/v1/data/{number}", body, {"Content-Type": "application/json", **headers})
            response = connection.getresponse()
            received += len(response.read())
            assert response.status == 200, response.status
        return round((cpu() - before) / len(bodies)), received // len(bodies)

    try:
        while subprocess.run([sys.argv[1], "health", f"--endpoint=127.0.0.1:{port}"], capture_output=True).returncode:
            time.sleep(0.1)
        yield send
    finally:
        process.terminate()
        process.wait()


random.seed(1)
for size in (1_000, 10_000, 100_000):
    values = [document(size) for _ in range(TOTAL_BYTES // size)]
    reads = [None] * len(values)
    for engine in ("lsm", "btree"):
        rows = []
        for compression in ("none", "lz4"):
            with tempfile.TemporaryDirectory() as directory:
                with node(directory, f"--storage={engine}", f"--storage-compression={compression}") as send:
                    times = send("PUT", values)[0], send("GET", reads)[0]
                files = [file for file in Path(directory).rglob("*") if not file.name.startswith("journal")]
                rows.append((round(sum(file.stat().st_blocks for file in files) * 512 / 1e6), *times))
        print(f"| {size // 1000} kB | `{engine}` |", " | ".join(f"{plain} → {packed}" for plain, packed in zip(*rows)), "|")
    with tempfile.TemporaryDirectory() as directory, node(directory, "--response-compression") as send:
        send("PUT", values)
        (plain_us, plain), (packed_us, packed) = send("GET", reads), send("GET", reads, {"Accept-Encoding": "gzip"})
        print(f"| {size // 1000} kB | {plain:,} → {packed:,} | {plain_us} → {packed_us} |", flush=True)
