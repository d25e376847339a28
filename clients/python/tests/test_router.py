"""Calls a router with TLS and an API key, which TestPythonPackage in tests/backends starts."""

import asyncio
import os
import socket
import subprocess
import sys
import tempfile
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from decimal import Decimal
from itertools import islice
from pathlib import Path
from unittest import mock

import httpx
from celery import Celery

from skein_mesh import AsyncClient, Client, Message, Reset, SkeinError
from skein_mesh._pool import MAX_OPEN_CALLS

PATIENCE = 180  # seconds, for a busy machine


class WithRouter(unittest.TestCase):
    def setUp(self) -> None:
        self.skein = self.enterContext(Client.from_env())
        self.topic = f"order:{uuid.uuid4()}"

    def history(self) -> dict[str, object]:
        messages = self.skein.call("/v1/history", {"topic": self.topic, "page_size": 1000})["messages"]
        return {message["cursor"]: message["payload"] for message in messages}


class Calls(WithRouter):
    def test_a_key_publishes_once(self) -> None:
        cursors = [self.skein.publish(self.topic, "e", {"n": n}, key=0) for n in (1, 2)]
        self.assertEqual(cursors[0], cursors[1])
        self.assertEqual(self.history(), {cursors[0]: {"n": 1}})

    def test_a_topic_without_a_history_has_no_cursor(self) -> None:
        self.assertEqual(self.skein.publish("news:1", "e", key="k"), "")

    def test_a_warning_is_not_logged_for_each_publish(self) -> None:
        with self.assertLogs("skein_mesh") as logged:
            for _ in range(20):
                self.skein.publish("order:*", "e")
        self.assertLess(len(logged.records), 20)

    def test_payloads_arrive_unchanged(self) -> None:
        with closing(self.skein.follow(self.topic)) as items:
            self.assertIsInstance(next(items), Reset)
            for payload in {"text": "a\u2028b\x85c\n😀"}, {"text": "x" * 300_000}, {}, b"\x00\xff", b"":
                cursor = self.skein.publish(self.topic, "e", payload)
                self.assertEqual(next(items), Message(self.topic, "e", payload, cursor))

    def test_a_row_and_its_trace_arrive(self) -> None:
        trace, user = uuid.uuid4().hex, uuid.uuid4()
        context = {"traceparent": f"00-{trace}-00f067aa0ba902b7-01", "tracestate": "app=1"}
        with closing(self.skein.follow(self.topic)) as items:
            self.assertIsInstance(next(items), Reset)
            self.skein.publish(self.topic, "e", {"by": user, "sum": Decimal("9.90")}, exclude_user=user, **context)
            message = next(items)

        self.assertEqual(message.payload, {"by": str(user), "sum": "9.90"})
        self.assertEqual((message.traceparent.split("-")[1], message.tracestate), (trace, "app=1"))

    def test_concurrent_publishes_share_few_connections(self) -> None:
        async def publish_all() -> list[str]:
            async with AsyncClient.from_env(patience=PATIENCE) as client:
                return await asyncio.gather(*(client.publish(self.topic, "e") for _ in range(1000)))

        counts = {"open": 0, "most": 0}
        send = httpx.AsyncHTTPTransport.handle_async_request

        async def counted(transport: httpx.AsyncHTTPTransport, request: httpx.Request) -> httpx.Response:
            counts["open"] += 1
            counts["most"] = max(counts.values())
            try:
                return await send(transport, request)
            finally:
                counts["open"] -= 1

        with mock.patch.object(httpx.AsyncHTTPTransport, "handle_async_request", counted):
            self.assertEqual(len(set(asyncio.run(publish_all()))), 1000)
        self.assertLessEqual(counts["most"], MAX_OPEN_CALLS)

    def test_refused_messages_stop_no_others(self) -> None:
        messages = [{"topic": self.topic, "event": "e", "payload": {"n": n}} for n in range(1500)]
        messages[3]["topic"] = "secret:1"
        messages[700]["payload"] = {"text": "x" * 2**23}
        messages[1200]["unknown"] = True

        with closing(self.skein.subscribe(self.topic)) as items:
            self.assertEqual(next(items), Reset())
            with self.assertRaisesRegex(SkeinError, "3 of 1500 messages were refused") as caught:
                self.skein.publish_many(messages)
            received = [item.payload["n"] for item in islice(items, 1497)]

        codes = {index: error.code for index, error in caught.exception.refused.items()}
        self.assertEqual(codes, {3: "PERMISSION_DENIED", 700: "INVALID_ARGUMENT", 1200: "INVALID_ARGUMENT"})
        self.assertFalse(caught.exception.temporary)
        self.assertEqual(received, [n for n in range(1500) if n not in codes])

    def test_follow_continues_after_a_cursor_or_reports_the_gap(self) -> None:
        cursors = self.skein.publish_many({"topic": self.topic, "event": "e"} for _ in range(1100))
        with closing(self.skein.follow(self.topic, cursors[-2])) as items:
            self.assertEqual(next(items).cursor, cursors[-1])
        with closing(self.skein.follow(self.topic, cursors[0])) as items:
            self.assertEqual(next(items), Reset(self.topic, cursors[-1]))

    def test_mistakes_are_not_retried(self) -> None:
        stranger = self.enterContext(Client.from_env(api_key="unknown"))
        for code, call in [
            ("UNAUTHENTICATED", lambda: stranger.publish(self.topic, "e")),
            ("UNAUTHENTICATED", lambda: next(stranger.subscribe(self.topic))),
            ("PERMISSION_DENIED", lambda: next(self.skein.subscribe("secret:*"))),
            ("PERMISSION_DENIED", lambda: self.skein.call("/v1/disconnect", {"user": "ada"})),
            ("INVALID_ARGUMENT", lambda: next(self.skein.follow("news:1"))),
            ("NOT_FOUND", lambda: self.skein.call("/v1/missing")),
        ]:
            with self.subTest(code), self.assertNoLogs("skein_mesh"):
                with self.assertRaises(SkeinError) as caught:
                    call()
                self.assertEqual((caught.exception.code, caught.exception.temporary), (code, False))

    def test_the_certificate_needs_the_right_name(self) -> None:
        client = self.enterContext(Client.from_env(server_name="other.internal", patience=0))
        with self.assertRaisesRegex(SkeinError, "not valid for 'other.internal'") as caught:
            client.publish(self.topic, "e")
        self.assertTrue(caught.exception.temporary)

    def test_the_last_key_of_a_file_applies(self) -> None:
        keys = Path(self.enterContext(tempfile.TemporaryDirectory()), "keys")
        keys.write_text(f"old\r\n{os.environ['SKEIN_API_KEY']}\r\n")
        with mock.patch.dict(os.environ, SKEIN_API_KEY="", SKEIN_API_KEY_FILE=str(keys)), Client.from_env() as client:
            self.assertTrue(client.publish(self.topic, "e"))

    def test_one_async_client_serves_several_loops(self) -> None:
        client = AsyncClient.from_env()
        with self.assertNoLogs("skein_mesh"):
            cursors = [asyncio.run(client.publish(self.topic, "e")) for _ in range(3)]
        self.assertEqual(list(self.history()), cursors)


class Forks(WithRouter):
    """If workers shared a connection, they would break it, or read the responses of each other."""

    def start(self, *command: str, **options: object) -> None:
        output = self.enterContext(tempfile.TemporaryFile("w+"))
        server = subprocess.Popen(
            [sys.executable, "-m", *command], cwd=Path(__file__).parent, stdout=output, stderr=output, **options
        )

        def stop() -> None:
            server.terminate()
            server.wait(PATIENCE)
            output.seek(0)
            self.assertNotIn("trying again", output.read())

        self.addCleanup(stop)

    def check(self, cursors: list[str]) -> None:
        self.assertEqual(self.history(), {cursor: {"n": n} for n, cursor in enumerate(cursors)})
        self.assertEqual(len(set(cursors)), len(cursors))

    def test_gunicorn_with_preload(self) -> None:
        self.publish_through_gunicorn("sync")

    def test_gevent_workers_with_preload(self) -> None:
        self.publish_through_gunicorn("gevent")

    def publish_through_gunicorn(self, workers: str) -> None:
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        url = f"http://127.0.0.1:{listener.getsockname()[1]}/{self.topic}"
        options = "--preload", "--no-control-socket", "--workers=3", f"--bind=fd://{listener.fileno()}"
        self.start("gunicorn", *options, f"--worker-class={workers}", "workers:web", pass_fds=[listener.fileno()])

        with httpx.Client(timeout=PATIENCE, trust_env=False) as web, ThreadPoolExecutor(6) as threads:
            self.check(list(threads.map(lambda n: web.get(f"{url}?{n}").raise_for_status().text, range(30))))

    def test_celery_with_prefork(self) -> None:
        options = "--concurrency=3", "--without-gossip", "--without-mingle"
        self.start("celery", "--app=workers:tasks", "worker", *options)

        with Celery(broker=os.environ["BROKER"], backend=os.environ["BROKER"]) as queue:
            results = [queue.send_task("publish", [self.topic, n]) for n in range(30)]
            self.check([result.get(PATIENCE) for result in results])
