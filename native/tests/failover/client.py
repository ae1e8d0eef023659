"""The load of redis-py in cluster mode, with its default settings. `failover.py` describes its arguments and output."""

import itertools
import os
import sys
import threading
import time

from redis.cluster import ClusterNode, RedisCluster
from redis.exceptions import RedisClusterException, RedisError

RELEASE = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end"
INTERVAL_S = 0.01

name, strong_ports, eventual_ports = sys.argv[1:]
# Each round has its own lock, which outlasts the round, so it never expires.
LOCK, LOCK_TTL_MS = name.split(":")[0] + ":lock", 600_000


def report(kind, detail):
    os.write(1, f"{kind} {time.monotonic()} {detail}\n".encode())


def retry(command):
    while True:
        try:
            return command()
        except (RedisError, RedisClusterException) as error:
            report("error", type(error).__name__)
            time.sleep(INTERVAL_S)


def connect(ports):
    nodes = [ClusterNode("127.0.0.1", int(port)) for port in ports.split(",")]
    return RedisCluster(startup_nodes=nodes, decode_responses=True)


def write(kind, ports):
    cluster = connect(ports)
    for number in itertools.count():
        key = f"{name}:{number}"
        retry(lambda: cluster.set(key, key))
        report(kind, key)
        time.sleep(INTERVAL_S)


def acquire(cluster, token):
    """An attempt whose response was lost may have taken the lock, even after its token was released."""
    holder = retry(lambda: cluster.set(LOCK, token, nx=True, px=LOCK_TTL_MS, get=True))
    if holder not in (None, token) and holder.startswith(name):
        retry(lambda: cluster.eval(RELEASE, 1, LOCK, holder))
    return holder in (None, token)


def contend(ports):
    cluster = connect(ports)
    for number in itertools.count():
        token = f"{name}:{number}"
        while not acquire(cluster, token):
            time.sleep(INTERVAL_S)
        since = time.monotonic()
        time.sleep(2 * INTERVAL_S)
        report("lock", since)
        retry(lambda: cluster.eval(RELEASE, 1, LOCK, token))
        time.sleep(2 * INTERVAL_S)


for task, *arguments in [(write, "strong", strong_ports), (write, "eventual", eventual_ports), (contend, strong_ports)]:
    threading.Thread(target=task, args=arguments, daemon=True).start()
sys.stdin.read()
