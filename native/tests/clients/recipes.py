"""Runs the code of docs/recipes.md. Each recipe is also paused past its TTL, between two of its requests."""

import multiprocessing
import os
import re
import signal
import threading
import types
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from dev import TIMEOUT_S, Dev, wait_until

PAGE = Path(__file__).parents[3] / "docs/recipes.md"
recipes = types.ModuleType("recipes")
exec("\n".join(re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.S)), vars(recipes))
processes = multiprocessing.get_context("fork")


def stop():
    os.kill(os.getpid(), signal.SIGSTOP)


class Recipes(unittest.TestCase):
    def setUp(self):
        self.dev = Dev(self)
        self.client = recipes.connect(self.dev.endpoints)
        self.addCleanup(self.client.close)

    def paused(self, recipe, before=lambda method, path, body: False):
        """Runs a recipe in a process that stops before the first such request. Returns a function that resumes it."""
        results, sender = processes.Pipe()

        def run():
            client = recipes.connect(self.dev.endpoints)
            request = client.request

            def stopping(method, path, query=None, body=None, **options):
                if threading.current_thread() is threading.main_thread() and before(method, path, str(body)):
                    client.request = request
                    stop()
                return request(method, path, query, body, **options)

            client.request = stopping
            sender.send(recipe(client))

        process = processes.Process(target=run)
        process.start()
        self.addCleanup(process.kill)
        self.assertEqual(os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT).si_code, os.CLD_STOPPED)

        def resume():
            os.kill(process.pid, signal.SIGCONT)
            self.assertTrue(results.poll(TIMEOUT_S), "the recipe returns")
            return results.recv()

        return resume

    def put(self, key, value, **more):
        self.client.transaction([], [{"put": key, "value": value, **more}])

    def value(self, key):
        return self.client.strong_get(key)["value"]

    def test_an_expired_cart_does_not_come_back(self):
        recipes.set_quantity(self.client, "ada", "milk", 1, ttl_s=1)
        resume = self.paused(lambda client: recipes.set_quantity(client, "ada", "tea", 2), lambda *_: True)
        wait_until(lambda: recipes.cart(self.client, "ada") == {})
        resume()
        self.assertEqual(recipes.cart(self.client, "ada"), {"tea": 2})
        recipes.set_quantity(self.client, "ada", "tea", 0)
        self.assertEqual(recipes.cart(self.client, "ada"), {})

    def test_a_session_that_has_ended_stays_ended(self):
        self.assertEqual(recipes.current_user(self.client, recipes.log_in(self.client, "ada")), "ada")
        for paused_method in "POST", "GET":
            for logs_out in False, True:
                ttl_s = 600 if logs_out else 2
                session = recipes.log_in(self.client, "ada", ttl_s)
                resume = self.paused(
                    lambda client, session=session, ttl_s=ttl_s: recipes.current_user(client, session, ttl_s),
                    lambda method, *_, paused_method=paused_method: method == paused_method,
                )
                if logs_out:
                    recipes.log_out(self.client, session)
                wait_until(lambda session=session: self.client.get(f"session/{session}", recipes.newest) is None)
                self.assertEqual((resume(), recipes.current_user(self.client, session)), (None, None))

    def test_32_buyers_get_exactly_the_stock(self):
        self.put("stock/tea", 100)
        resume = self.paused(lambda client: recipes.sell(client, "late", "tea", 1), lambda *_: True)
        with ThreadPoolExecutor(32) as buyers:
            sold = list(buyers.map(lambda order: recipes.sell(self.client, order, "tea", 1), range(200)))
        self.assertEqual((sum(sold), resume()), (100, False))
        self.assertTrue(recipes.sell(self.client, sold.index(True), "tea", 1), "a repeated sale")
        self.assertEqual((self.value("stock/tea"), len(list(self.client.strong_list("order/")))), (0, 100))

    def test_the_write_of_a_paused_holder_is_rejected(self):
        self.put("n", 1)
        resume = self.paused(lambda client: recipes.double(client, "n", ttl_s=2), lambda *request: "'put': 'n'" in request[2])
        self.assertTrue(recipes.double(self.client, "n") and recipes.double(self.client, "n"))
        self.assertEqual((resume(), self.value("n")), (False, 4))

    def test_a_paused_leader_does_not_overwrite_its_successor(self):
        def leader(name, ttl_s):
            steps = iter([[{"put": "plan", "value": name}], None])
            return lambda client: recipes.lead(client, "planner", lambda: next(steps), ttl_s)

        resume = self.paused(leader("first", 2), lambda *request: "'plan'" in request[2])
        leader("second", 15)(self.client)
        resume()
        self.assertEqual(self.value("plan"), "second")

    def test_flags_catch_up_after_their_history_is_gone(self):
        self.put("flag/old", True)

        def follow(client):
            flags = recipes.flags(client)
            first = next(flags)
            stop()
            return first, next(current for current in flags if "flag/new" in current)

        resume = self.paused(follow)
        self.dev.fault("kill node-1")
        self.put("flag/old", True, ttl_s=1)
        wait_until(lambda: self.client.strong_get("flag/old") is None)
        self.put("flag/new", True)
        self.dev.run("strong", "advance")
        self.assertEqual(resume(), ({"flag/old": True}, {"flag/new": True}))

    def test_a_window_allows_its_limit_and_always_ends(self):
        with ThreadPoolExecutor(8) as users:
            self.assertEqual(sum(users.map(lambda _: recipes.allow(self.client, "ada", limit=5), range(20))), 5)
        for step in "'add'", "'put'":
            if step == "'add'":
                recipes.allow(self.client, step, window_s=1)
            resume = self.paused(
                lambda client, step=step: recipes.allow(client, step), lambda *request, step=step: step + ":" in request[2]
            )
            recipes.allow(self.client, step, window_s=1)
            wait_until(lambda step=step: self.client.strong_get(f"rate/{step}") is None)
            self.assertTrue(resume())
            self.assertLessEqual({"value": 1}.items(), self.client.strong_get(f"rate/{step}").items())
            self.assertIn("ttl_s", self.client.strong_get(f"rate/{step}"))

    def test_a_cache_serves_no_expired_value_and_catches_up(self):
        self.client.put("price/tea", 1)
        self.client.put("price/offer", 1, ttl_s=5)

        def follow(client):
            cache = recipes.Cache(client, "price/")
            threading.Thread(target=cache.follow, daemon=True).start()
            wait_until(lambda: "price/tea" in cache.items)
            stop()
            offer = cache.get("price/offer")
            wait_until(lambda: "price/jam" in cache.items and "price/tea" not in cache.items)
            return offer, cache.get("price/tea"), cache.get("price/jam")

        resume = self.paused(follow)
        self.client.delete("price/tea")
        self.client.put("price/jam", 2)
        wait_until(lambda: self.client.get("price/offer", recipes.newest) is None)
        self.assertEqual(resume(), (None, None, 2))


class Partition(unittest.TestCase):
    def test_the_test_of_the_page_passes(self):
        recipes.test_a_cart_keeps_the_items_of_both_sides()
