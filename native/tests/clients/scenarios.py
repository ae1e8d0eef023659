"""The scenarios that both clients pass. Each client runs in its own process, behind its driver.

`cargo xtask test --only clients` runs them. COMPILED_CLIENT names the compiled TypeScript client.
"""

import itertools
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import unittest
from pathlib import Path

from dev import Dev, wait_until

HERE = Path(__file__).parent
UNION = {"function": "union"}


def append(member):
    return {"function": "append", "argument": member}


class Failure(Exception):
    pass


class Remote:
    """An object in a driver. Its methods and fields are all called."""

    def __init__(self, driver, number=0):
        self.driver, self.number = driver, number

    def __getattr__(self, name):
        def call(*arguments, **options):
            print(json.dumps([self.number, name, arguments, options]), file=self.driver.stdin, flush=True)
            result = json.loads(self.driver.stdout.readline(), object_hook=self.decode)
            if "error" in result:
                raise Failure(*result["error"])
            return result["value"]

        return call

    def decode(self, fields):
        return Remote(self.driver, fields["object"]) if "object" in fields else fields

    def __iter__(self):
        return iter(self.next, None)


class Scenarios:
    def setUp(self):
        self.dev = Dev(self)
        self.client = self.connect(self.dev.endpoints)

    def connect(self, endpoints, environment=None, **options):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        driver = self.enterContext(subprocess.Popen(self.driver(), env=os.environ | (environment or {}), **pipes))
        self.addCleanup(driver.kill)
        return Remote(driver).Client(endpoints, **options)

    def fails(self, call):
        """Returns the code of an error, and whether the request may have taken effect."""
        with self.assertRaises(Failure) as caught:
            call()
        return caught.exception.args[:2]

    def loses_responses(self):
        """Returns an endpoint that passes a request to a node, and closes the connection instead of responding."""
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        host, port = self.dev.endpoints[0].split(":")

        def serve():
            with listener.accept()[0] as client, socket.create_connection((host, int(port))) as node:
                request = b""
                while not request.endswith(b"}"):
                    request += client.recv(65536)
                node.sendall(request)
                node.recv(1)

        threading.Thread(target=serve, daemon=True).start()
        return f"127.0.0.1:{listener.getsockname()[1]}"

    def test_values_come_back_as_they_were_written(self):
        for key, value in [("a/ä b?#%+", {"n": [1.5, "é\n"]}), ("bytes", {"bytes": [0, 255]}), ("false", False)]:
            self.assertIsNone(self.client.get(key, UNION))
            self.client.put(key, value, ttl_s=600)
            self.assertEqual(self.client.get(key, UNION), value)
            self.client.delete(key)
            self.assertIsNone(self.client.get(key, UNION))
        self.assertEqual(self.client.change("views", {"add": 2}), 2)
        self.assertEqual(self.fails(lambda: self.client.change("views", {"insert": ["a"]})), ("wrong_type", False))
        self.assertIsNone(self.client.strong_get("absent"))

    def test_an_update_changes_only_the_value(self):
        self.client.put("tags", ["a"], ttl_s=600)
        self.client.update("tags", append("b"), UNION)
        self.assertIn(self.client.request("GET", "/api/v1/data/tags").get("ttl_s"), range(1, 601))
        self.client.put("logo", {"bytes": [1]}, content_type="image/png")
        self.client.update("logo", {"function": "same"}, UNION)
        logo = self.client.request("GET", "/api/v1/data/logo")
        self.assertEqual((logo["content_type"], logo.get("ttl_s")), ("image/png", None))
        self.client.change("set", {"insert": ["a"]})
        self.assertEqual(self.fails(lambda: self.client.update("set", append("b"), UNION)), ("wrong_type", False))

    def test_requests_fail_over_from_a_dead_a_paused_and_an_isolated_node(self):
        faults = [("kill node-1", "restart node-1"), ("pause node-1", "resume node-1"), ("isolate node-1", "heal")]
        for number, (fault, recovery) in enumerate(faults, 1):
            writer, counter = self.connect(self.dev.endpoints), self.connect(self.dev.endpoints)
            self.dev.fault(fault)
            writer.put("k", number)
            self.assertEqual(writer.get("k", UNION), number)
            self.assertEqual(counter.transaction([], [{"add": "n"}])["results"], [{"sum": number}])
            self.dev.fault(recovery)
        self.dev.fault("kill node-1")
        self.assertEqual(self.connect(self.dev.endpoints).change("views", {"add": 1}), 1, "it was certainly not sent")
        dead = self.connect(self.dev.endpoints[:1], timeout_s=0.3)
        self.assertEqual(self.fails(lambda: dead.put("k", 0)), ("unreachable", False))

    def test_a_request_whose_response_is_lost_takes_effect_once(self):
        client = self.connect([self.loses_responses(), *self.dev.endpoints])
        self.assertEqual(client.transaction([], [{"add": "n"}])["results"], [{"sum": 1}])
        client = self.connect([self.loses_responses(), *self.dev.endpoints])
        self.assertEqual(self.fails(lambda: client.change("views", {"add": 1})), ("unreachable", True))
        self.assertEqual(client.get("views", UNION), 1)

    def test_the_updates_of_both_sides_of_a_partition_are_merged(self):
        alone, others = self.connect(self.dev.endpoints[:1]), self.connect(self.dev.endpoints[1:])
        self.dev.fault("isolate node-1")
        alone.update("cart", append("tea"), UNION, r=1, w=1)
        others.update("cart", append("milk"), UNION)
        self.dev.fault("heal")
        self.assertEqual(others.update("cart", append("jam"), UNION, r="all"), ["milk", "tea", "jam"])
        self.assertEqual(others.get("cart", UNION), ["milk", "tea", "jam"], "the siblings are replaced")

    def test_listings_continue_on_another_node(self):
        keys = [f"k/{number:03}" for number in range(250)]
        for kind in [], ["--strong"]:
            self.dev.run("load", "-", *kind, text="".join(json.dumps({"key": key, "value": 1}) + "\n" for key in keys))
        listings = [
            (self.client.items("k/", UNION, order="key", limit=100), keys),
            (self.client.strong_list("k/", limit=100), keys),
            (self.client.strong_list("k/", limit=100, reverse=True), keys[::-1]),
        ]
        firsts = [listing.next() for listing, _ in listings]
        self.client.transaction([], [{"delete": keys[125]}])
        self.dev.fault("kill node-1")
        for first, (listing, expected) in zip(firsts, listings, strict=True):
            self.assertEqual([entry["key"] for entry in [first, *listing]], expected)

    def test_a_watch_misses_no_change_and_starts_over_if_it_must(self):
        writer = self.connect(self.dev.endpoints[::-1])
        writer.transaction([], [{"put": "flag/a", "value": 0}, {"put": "other", "value": 0}])
        watch = self.client.watch("flag/")

        def summary():
            event = watch.next()
            return event["reset"], {change["key"]: change.get("value") for change in event["changes"]}

        self.assertEqual(summary(), (True, {"flag/a": 0}))
        for fault, recovery in [("kill node-1", "restart node-1"), ("isolate node-2", "heal")]:
            self.dev.fault(fault)
            writer.transaction([], [{"put": "flag/b", "value": fault}])
            writer.transaction([], [{"delete": "flag/b"}])
            self.assertEqual([summary(), summary()], [(False, {"flag/b": fault}), (False, {"flag/b": None})])
            self.dev.fault(recovery)
        self.dev.run("strong", "advance")
        self.assertEqual(summary(), (True, {"flag/a": 0}))

    def test_the_feed_reaches_the_state_of_the_cluster(self):
        writer = self.connect(self.dev.endpoints[1:])
        writer.put("price/tea", 1)
        keys = {}

        def follow(feed, expected):
            resets = 0
            for page in itertools.islice(feed, 50):
                if page["reset"]:
                    keys.clear()
                    resets += 1
                keys.update((item["key"], item["value"]) for item in page["items"])
                if page["cursor"] and {key: value for key, value in keys.items() if value} == expected:
                    return resets, page["cursor"]
            self.fail(keys)

        feed = self.client.follow("price/", UNION)
        self.assertEqual(follow(feed, {"price/tea": 1})[0], 1)
        self.dev.fault("kill node-1")
        writer.delete("price/tea")
        writer.put("price/jam", 2)
        resets, cursor = follow(feed, {"price/jam": 2})
        writer.put("price/jam", 3)
        feed = writer.follow("price/", UNION, cursor)
        self.assertEqual((resets, follow(feed, {"price/jam": 3})[0]), (0, 0))
        for retention in "0", "1h":
            self.dev.run("layout", "apply", "--feed-retention", retention, "--yes")
        writer.put("price/jam", 4)
        self.assertEqual(follow(feed, {"price/jam": 4})[0], 1)

    def test_a_paused_holder_cannot_touch_the_lock_of_the_next(self):
        other = self.connect(self.dev.endpoints)
        first = self.client.lock("job", ttl_s=5)
        self.assertEqual(self.fails(lambda: other.lock("job", wait_s=6)), ("locked", False), "it is renewed")
        self.assertTrue(first.is_held())
        self.client.driver.send_signal(signal.SIGSTOP)
        second = other.lock("job")
        self.client.driver.send_signal(signal.SIGCONT)
        self.assertFalse(first.is_held())
        self.assertGreater(second.fencing_token(), first.fencing_token())
        self.assertFalse(self.client.transaction([first.guard()], [{"add": "n"}])["succeeded"])
        first.release()
        self.assertTrue(other.transaction([second.guard()], [{"add": "n"}])["succeeded"])
        second.release()
        self.assertTrue(self.client.lock("job", wait_s=0).is_held())

    def test_a_secured_node_needs_its_certificate_and_a_token(self):
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
        leaf = "-CA ca.pem -CAkey ca.key -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
        for name, more in ("ca", "-addext keyUsage=keyCertSign"), ("node", leaf):
            command = f"{request} -subj /CN={name} -keyout {name}.key -out {name}.pem {more}"
            subprocess.run(command.split(), cwd=root, check=True, capture_output=True)
        token = "a-token-that-is-long-enough-for-a-node"
        (root / "tokens").write_text(f"admin {token}\n")
        # The cluster keeps others from taking the port.
        self.dev.fault("kill node-3")
        address = self.dev.endpoints[2]
        flags = "--cluster secured --tls-cert node.pem --tls-key node.key --tls-ca ca.pem --tokens-file tokens"
        serve = f"quorate serve --node-id node --port {address.split(':')[1]} --data-dir data {flags}"
        node = self.enterContext(subprocess.Popen(serve.split(), cwd=root, stderr=subprocess.DEVNULL))
        self.addCleanup(node.kill)
        trust = dict.fromkeys(["SSL_CERT_FILE", "NODE_EXTRA_CA_CERTS"], str(root / "ca.pem"))
        url = [f"https://{address}"]
        client = self.connect(url, trust, token=token)
        client.transaction([{"key": "n", "at_most": 0}], [{"add": "n"}])
        self.assertEqual(client.watch("").next()["changes"][0]["value"], 1)
        self.assertEqual(wait_until(lambda: client.strong_list("", reverse=True).next())["key"], "n")
        self.assertEqual(self.fails(self.connect(url, trust).watch("").next), ("unauthenticated", False))
        self.assertEqual(self.fails(lambda: self.connect(url, token=token, timeout_s=0.3).strong_get("n"))[0], "unreachable")


class Python(Scenarios, unittest.TestCase):
    def driver(self):
        return [sys.executable, HERE / "driver.py"]


class TypeScript(Scenarios, unittest.TestCase):
    def driver(self):
        return ["node", HERE / "driver.mjs", os.environ["COMPILED_CLIENT"]]

    def test_what_json_would_distort_is_rejected(self):
        for value in {"function": "nan"}, [{"function": "set"}]:
            self.assertEqual(self.fails(lambda value=value: self.client.put("k", value)), ("invalid_argument", False))
