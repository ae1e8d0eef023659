"""A client for Quorate 0.4 or later. Copy this file into your project: it needs Python 3.11 and nothing else.

It fails over between nodes, and retries a request only where that is safe. Threads may share a client.
"""

from __future__ import annotations

import base64
import http.client
import json
import random
import ssl
import threading
import time
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from typing import Any, NotRequired, Self, TypedDict, cast
from urllib.parse import quote, urlencode, urlsplit

Object = dict[str, Any]
Merge = Callable[[list[Any]], Any]
"""Combines the siblings of an eventual key, newest first. It is called only if there are several."""

_ATTEMPT_S = 2.0  # A node that is silent this long is skipped. The time doubles once all nodes have been tried.
_ONLY_ATTEMPT_S = 5.0  # For a request that must not be repeated.
_PAUSE_S = 0.1
_FEED_WAIT_S = 5
_WATCH_SILENCE_S = 25  # A node sends an event at least every 20 s.


class Entry(TypedDict):
    """A strong key."""

    key: str
    value: NotRequired[Any]
    value_base64: NotRequired[str]
    content_type: NotRequired[str]
    revision: int
    created_revision: int
    ttl_s: NotRequired[int]


class Outcome(TypedDict):
    """The outcome of a transaction, with one result for each step that ran."""

    succeeded: bool
    revision: int
    results: list[Any]


class WatchEvent(TypedDict):
    """With `reset`, all watched keys. Otherwise those that one revision has changed; a removed one has `deleted`."""

    revision: int
    reset: bool
    changes: list[Object]


class Item(TypedDict):
    """An eventual key. A `lost` one has no readable replica. After `deadline_ms`, the value is no longer valid."""

    key: str
    value: Any
    deleted: bool
    lost: bool
    deadline_ms: int | None


class FeedPage(TypedDict):
    """With `reset`, forget all keys first. Save a `cursor` after applying the items; it is None during a listing."""

    reset: bool
    items: list[Item]
    cursor: str | None


class Error(Exception):
    """A failed request. `code` is that of the HTTP API, or `unreachable`."""

    def __init__(self, code: str, message: str, retryable: bool = False, may_have_taken_effect: bool = False) -> None:
        super().__init__(f"{message} ({code})")
        self.code = code
        self.retryable = retryable
        self.may_have_taken_effect = may_have_taken_effect
        self.context: str | None = None


class Client:
    """A cluster. An endpoint is `host:port` or a URL, and `timeout_s` covers a request with all its retries."""

    def __init__(
        self,
        endpoints: Sequence[str],
        *,
        token: str | None = None,
        tls: ssl.SSLContext | None = None,
        timeout_s: float = 15,
    ) -> None:
        if isinstance(endpoints, str) or not endpoints:
            raise ValueError("endpoints must be a list with at least one address")
        scheme = "https" if tls else "http"
        self._urls = [urlsplit(one if "://" in one else f"{scheme}://{one}") for one in endpoints]
        if tls and any(url.scheme != "https" for url in self._urls):
            raise ValueError("with tls, every endpoint must use https")
        self.token = token
        self._tls = tls
        self._timeout_s = timeout_s
        self._node = 0
        self._idle: list[list[http.client.HTTPConnection]] = [[] for _ in endpoints]

    # Eventual keys. A value is any JSON, or bytes. `query` has parameters of the HTTP API, such as r, w and ttl_s.

    def get(self, key: str, merge: Merge, **query: Any) -> Any:
        """Returns the value of a key, or None."""
        return _merged(self._read(key, query)[0], merge)

    def put(self, key: str, value: Any, **query: Any) -> None:
        """Replaces whatever the key holds. To edit a value, use `update`."""
        self._write(key, value, query, {})

    def update(self, key: str, edit: Callable[[Any], Any], merge: Merge, **query: Any) -> Any:
        """Writes `edit(value)` and returns it. A concurrent write becomes a sibling, so none is lost.

        The remaining TTL and the content type of bytes are kept, unless `query` has others.
        """
        versions, context = self._read(key, {"r": query.pop("r", None), "sloppy": query.get("sloppy")})
        if any("type" in one for one in versions):
            raise Error("wrong_type", f"{key!r} is a counter, set or map: use change")
        value = edit(_merged(versions, merge))
        kept: Object = {}
        if versions and all("ttl_s" in one for one in versions):
            kept["ttl_s"] = max(one["ttl_s"] for one in versions)
        if versions and isinstance(value, bytes) and "value" not in versions[0]:
            kept["content_type"] = versions[0]["content_type"]
        self._write(key, value, {**kept, **query, "merged": True}, {"X-Quorate-Context": context})
        return value

    def delete(self, key: str, **query: Any) -> None:
        """Deletes a key, which need not exist."""
        self.request("DELETE", f"/api/v1/data/{quote(key, safe='')}", query, is_idempotent=True)

    def change(self, key: str, change: Object, **query: Any) -> Any:
        """Changes a counter, set, map or TTL, and returns the value. After an unknown outcome it is not retried."""
        return self.request("POST", f"/api/v1/data/{quote(key, safe='')}", query, change).get("value")

    def items(self, prefix: str, merge: Merge, **query: Any) -> Iterator[Item]:
        """Yields the keys with a prefix. Add order="key" to sort them."""
        for page in self._pages({"prefix": prefix, "values": True, **query}):
            yield from (_item(entry, merge) for entry in page)

    def follow(self, prefix: str, merge: Merge, cursor: str | None = None) -> Iterator[FeedPage]:
        """Follows the change feed through outages. It starts with all keys, and again if changes may be missing."""
        while True:
            try:
                if cursor is None:
                    start = self.request("GET", "/api/v1/changes", {"prefix": prefix, "since": "now"})["cursor"]
                    for number, page in enumerate(self._pages({"prefix": prefix, "feed": True})):
                        yield FeedPage(reset=number == 0, items=[_item(entry, merge) for entry in page], cursor=None)
                    cursor = start
                    yield FeedPage(reset=False, items=[], cursor=cursor)
                query = {"prefix": prefix, "since": cursor, "wait_ms": _FEED_WAIT_S * 1000}
                feed = self.request("GET", "/api/v1/changes", query, wait_s=_FEED_WAIT_S)
                cursor = feed["cursor"]
                yield FeedPage(reset=False, items=[_item(entry, merge) for entry in feed["changes"]], cursor=cursor)
            except Error as error:
                if error.code == "compacted":
                    cursor = None
                elif not error.retryable:
                    raise

    # Strong keys

    def strong_get(self, key: str, **query: Any) -> Entry | None:
        """Returns a strong key, or None."""
        try:
            return cast(Entry, self.request("GET", f"/api/v1/strong/data/{quote(key, safe='')}", query))
        except Error as error:
            if error.code != "not_found":
                raise
            return None

    def transaction(
        self, conditions: Sequence[Object], then: Sequence[Object], otherwise: Sequence[Object] = ()
    ) -> Outcome:
        """Runs `then` if all conditions hold, and `otherwise` if not. However often it is retried, it runs once."""
        body = {"if": conditions, "then": then, "else": otherwise}
        return cast(Outcome, self.request("POST", "/api/v1/strong/transaction", body=body, is_idempotent=True))

    def strong_list(self, prefix: str, **query: Any) -> Iterator[Entry]:
        """Yields the strong keys with a prefix in key order, all at one revision. Add reverse=True to descend."""
        query = {"prefix": prefix, **query}
        while True:
            page = self.request("GET", "/api/v1/strong/list", query)
            yield from page["keys"]
            if page["next"] is None:
                return
            query |= {"to" if query.get("reverse") else "from": page["next"], "at": page["revision"], "stale": None}

    def watch(self, prefix: str) -> Iterator[WatchEvent]:
        """Yields the strong keys with a prefix, and then every change, through outages."""
        target = _target("/api/v1/strong/watch", {"prefix": prefix, "initial": True})
        headers: dict[str, str] = {}
        while True:
            node = self._node
            initial: list[Object] = []
            try:
                for event_id, event in self._events(node, target, headers):
                    if event and event.get("initial"):
                        initial += event["changes"]
                    elif event:
                        reset = event.get("ready", False)
                        changes = initial if reset else event["changes"]
                        yield WatchEvent(revision=event["revision"], reset=reset, changes=changes)
                    if event_id:
                        headers["Last-Event-ID"] = event_id
            except Error as error:
                if not error.retryable:
                    raise
            self._skip(node)
            time.sleep(_PAUSE_S)

    def lock(self, key: str, *, ttl_s: int = 15, wait_s: float | None = None) -> Lock:
        """Acquires a lock, and renews it until it is released. Fails with the code `locked` after `wait_s`."""
        deadline = time.monotonic() + (float("inf") if wait_s is None else wait_s)
        while True:
            try:
                if lock := self._try_lock(key, ttl_s):
                    return lock
            except Error as error:
                if not error.retryable or time.monotonic() >= deadline:
                    raise
            if time.monotonic() >= deadline:
                raise Error("locked", f"another process holds the lock {key!r}")
            time.sleep(_PAUSE_S * (1 + random.random()))

    def request(
        self,
        method: str,
        path: str,
        query: Mapping[str, Any] | None = None,
        body: Any = None,
        *,
        headers: Mapping[str, str] | None = None,
        is_idempotent: bool = False,
        wait_s: float = 0,
    ) -> Any:
        """Sends any request of the HTTP API. Only a GET or one that `is_idempotent` is repeated after an unknown outcome."""
        headers = dict(headers or {})
        if is_idempotent:
            headers["Idempotency-Key"] = str(uuid.uuid4())
        if body is not None and not isinstance(body, bytes):
            headers["Content-Type"] = "application/json"
            body = json.dumps(body, ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode()
        can_repeat = is_idempotent or method == "GET"
        deadline = time.monotonic() + self._timeout_s + wait_s
        may_have_taken_effect = False
        attempts = 0
        while True:
            node = self._node
            silence_s = _ATTEMPT_S * 2 ** min(attempts // len(self._urls), 4) if can_repeat else _ONLY_ATTEMPT_S
            timeout_s = min(wait_s + silence_s, max(deadline - time.monotonic(), _PAUSE_S))
            try:
                return self._attempt(node, method, _target(path, query or {}), body, headers, timeout_s, can_repeat)
            except Error as error:
                # An earlier attempt may still take effect, whatever a later one reports.
                may_have_taken_effect |= error.may_have_taken_effect and method != "GET"
                error.may_have_taken_effect = may_have_taken_effect
                if error.retryable or may_have_taken_effect:
                    self._skip(node)
                error.retryable &= can_repeat or not may_have_taken_effect
                if not error.retryable or time.monotonic() >= deadline:
                    raise
            attempts += 1
            if attempts % len(self._urls) == 0:
                time.sleep(_PAUSE_S * (1 + random.random()))

    def close(self) -> None:
        """Closes the idle connections."""
        for idle in self._idle:
            while idle:
                idle.pop().close()

    def _read(self, key: str, query: Object) -> tuple[list[Object], str]:
        try:
            found = self.request("GET", f"/api/v1/data/{quote(key, safe='')}", query)
        except Error as error:
            if error.code != "not_found" or error.context is None:
                raise
            return [], error.context
        return found.get("siblings") or [found], found["context"]

    def _write(self, key: str, value: Any, query: Object, headers: dict[str, str]) -> None:
        body = value if isinstance(value, bytes) else {"value": value}
        headers = {"Prefer": "return=minimal", **headers}
        self.request("PUT", f"/api/v1/data/{quote(key, safe='')}", query, body, headers=headers, is_idempotent=True)

    def _pages(self, query: Object) -> Iterator[list[Object]]:
        while True:
            page = self.request("GET", "/api/v1/keys", query)
            yield page["keys"]
            if page["after"] is None:
                return
            query = {**query, "after": page["after"]}

    def _try_lock(self, key: str, ttl_s: int) -> Lock | None:
        # Unlike a transaction, a read costs the cluster no write.
        if self.strong_get(key):
            return None
        sent_at = time.monotonic()
        outcome = self.transaction([{"key": key, "exists": False}], [{"put": key, "value": "held", "ttl_s": ttl_s}])
        return Lock(self, key, ttl_s, outcome["revision"], sent_at) if outcome["succeeded"] else None

    def _skip(self, node: int) -> None:
        self._node = (node + 1) % len(self._urls)

    def _connect(self, node: int, timeout_s: float) -> http.client.HTTPConnection:
        url = self._urls[node]
        connection: http.client.HTTPConnection
        if url.scheme == "https":
            connection = http.client.HTTPSConnection(url.netloc, timeout=min(timeout_s, _ATTEMPT_S), context=self._tls)
        else:
            connection = http.client.HTTPConnection(url.netloc, timeout=min(timeout_s, _ATTEMPT_S))
        try:
            connection.connect()
        except OSError as error:
            is_transient = not isinstance(error, ssl.SSLCertVerificationError)
            raise Error("unreachable", f"{url.netloc}: {error}", is_transient) from error
        return connection

    def _send(
        self,
        node: int,
        connection: http.client.HTTPConnection,
        method: str,
        target: str,
        body: bytes | None,
        headers: Mapping[str, str],
        timeout_s: float,
    ) -> http.client.HTTPResponse:
        authorization = {"Authorization": f"Bearer {self.token}"} if self.token else {}
        connection.sock.settimeout(timeout_s)
        connection.request(method, self._urls[node].path.rstrip("/") + target, body, {**headers, **authorization})
        response = connection.getresponse()
        if response.status >= 300:
            raise _error(response)
        return response

    def _attempt(
        self,
        node: int,
        method: str,
        target: str,
        body: bytes | None,
        headers: Mapping[str, str],
        timeout_s: float,
        can_repeat: bool,
    ) -> Any:
        connection = None
        # If an idle connection fails, it is unknown whether the node has received the request.
        if can_repeat:
            with suppress(IndexError):
                connection = self._idle[node].pop()
        connection = connection or self._connect(node, timeout_s)
        try:
            return json.load(self._send(node, connection, method, target, body, headers, timeout_s))
        except (OSError, http.client.HTTPException, json.JSONDecodeError) as error:
            connection.close()
            raise Error("unreachable", f"{self._urls[node].netloc}: {error}", True, True) from error
        except Error:
            raise
        except BaseException:
            connection.close()
            raise
        finally:
            if connection.sock and can_repeat:
                self._idle[node].append(connection)
            else:
                connection.close()

    def _events(self, node: int, target: str, headers: Mapping[str, str]) -> Iterator[tuple[str, Object | None]]:
        """Yields the ID and the data of server-sent events, until the connection ends."""
        with closing(self._connect(node, _ATTEMPT_S)) as connection, suppress(OSError, http.client.HTTPException):
            socket = connection.sock
            response = self._send(node, connection, "GET", target, None, headers, 2 * _ATTEMPT_S)
            socket.settimeout(_WATCH_SILENCE_S)
            event_id = ""
            data = b""
            for line in response:
                if line.startswith(b"id: "):
                    event_id = line[4:].strip().decode()
                elif line.startswith(b"data: "):
                    data += line[6:]
                elif line == b"\n":
                    yield event_id, json.loads(data) if data else None
                    event_id = ""
                    data = b""


class Lock:
    """A held lock. A process can be paused for longer than the TTL, so only `guard` and `fencing_token` are proof."""

    def __init__(self, client: Client, key: str, ttl_s: int, revision: int, sent_at: float) -> None:
        self.fencing_token = revision
        """Higher for each new holder."""
        self.guard: Object = {"key": key, "revision": revision}
        """A condition for transactions, which holds only while this lock is held."""
        self._client = client
        self._key = key
        self._ttl_s = ttl_s
        # The cluster starts the TTL later than this.
        self._renewed_at = sent_at
        self._ended = threading.Event()
        threading.Thread(target=self._renew, daemon=True).start()

    def is_held(self) -> bool:
        """Returns False once the lock may have expired."""
        if time.monotonic() >= self._renewed_at + self._ttl_s:
            self._ended.set()
        return not self._ended.is_set()

    def release(self) -> None:
        """Releases the lock, unless another process holds it by now."""
        self._ended.set()
        self._client.transaction([self.guard], [{"delete": self._key}])

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        # It expires anyway, and the outcome of the block matters more.
        with suppress(Error):
            self.release()

    def _renew(self) -> None:
        while not self._ended.wait(max(self._renewed_at + self._ttl_s / 3 - time.monotonic(), _PAUSE_S)):
            sent_at = time.monotonic()
            with suppress(Error):
                if self._client.transaction([self.guard], [{"renew": self._key, "ttl_s": self._ttl_s}])["succeeded"]:
                    self._renewed_at = sent_at
                else:
                    return self._ended.set()
            if not self.is_held():
                return


def _target(path: str, query: Mapping[str, Any]) -> str:
    given = {name: json.dumps(one) if isinstance(one, bool) else one for name, one in query.items() if one is not None}
    return f"{path}?{urlencode(given)}"


def _error(response: http.client.HTTPResponse) -> Error:
    body = response.read()
    try:
        fields = json.loads(body)["error"]
        error = Error(fields["code"], fields["message"], fields["retryable"], fields["may_have_taken_effect"])
    except (ValueError, KeyError, TypeError):
        # It comes from a proxy, which may have passed the request on.
        is_outage = response.status >= 500
        return Error("unreachable", f"status {response.status} is not from a node", is_outage, is_outage)
    error.context = response.getheader("X-Quorate-Context")
    return error


def _merged(versions: list[Object], merge: Merge) -> Any:
    values = [one["value"] if "value" in one else base64.b64decode(one["value_base64"]) for one in versions]
    if len(values) > 1:
        return merge(values)
    return values[0] if values else None


def _item(entry: Object, merge: Merge) -> Item:
    deadlines = [one["deadline_ms"] for one in entry["values"] if "deadline_ms" in one]
    return Item(
        key=entry["key"],
        value=_merged(entry["values"], merge),
        deleted=entry.get("deleted", False),
        lost=entry.get("lost", False),
        deadline_ms=min(deadlines, default=None),
    )
