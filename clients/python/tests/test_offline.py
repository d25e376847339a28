"""Settings, signatures and the state of a subscription, which need no router."""

import asyncio
import base64
import datetime
import hmac
import json
import os
import pickle
import subprocess
import sys
import time
import unittest
import uuid
from decimal import Decimal
from types import MappingProxyType
from unittest import mock

import httpx
import jwt

from skein_mesh import AsyncClient, Client, Message, Reset, SkeinError, sign_token, verify
from skein_mesh._base import encode_call
from skein_mesh._environment import settings
from skein_mesh._routers import Attempts, Routers, parse_urls
from skein_mesh._subscription import Subscription


def variables(text: str) -> mock._patch_dict:
    return mock.patch.dict(os.environ, dict(f"SKEIN_{entry}".split("=") for entry in text.split()), clear=True)


class Settings(unittest.TestCase):
    def test_urls_follow_the_routers(self) -> None:
        for given, want in {
            "": ["http://127.0.0.1:5002"],
            "ROUTER=r1:5000,dns:///r2:5000,[::1]:5000": ["http://r1:5002", "http://r2:5002", "http://[::1]:5002"],
            "ROUTER=r1:7000 URLS=http://r1:7002": "http://r1:7002",
        }.items():
            with self.subTest(given), variables(given):
                self.assertEqual(settings({})["urls"], want)

    def test_errors_name_the_variable_and_no_secret(self) -> None:
        for given, want in {
            "ROUTER=r1:7000": "set SKEIN_URLS",
            "URLS=r1:5002": "as in https://router:5002",
            "ROUTER=r1:5000 API_KEY=secret": "SKEIN_TLS_CA.*SKEIN_INSECURE",
            "API_KEY=secreté": "one line of ASCII",
            "API_KEY=secret API_KEY_FILE=keys": "both set",
            "API_KEY_FILE=secret": "SKEIN_API_KEY_FILE: No such file",
            f"API_KEY_FILE={os.devnull}": "is empty",
            "TLS_SERVER_NAME=router": "SKEIN_TLS_SERVER_NAME is set without SKEIN_TLS_CA",
            f"TLS_CA={os.devnull}": "SKEIN_TLS_CA: .*certificate",
            "TLS_CA=ca.crt TLS_KEY=own.key": "set both, or neither",
            "INSECURE=perhaps": "true or false",
            "FAILURE_TIMEOUT=15": "from 3s to 20s",
        }.items():
            with self.subTest(given), variables(given):
                with self.assertRaisesRegex(ValueError, want) as caught:
                    Client.from_env()
                self.assertNotIn("secret", str(caught.exception))

    def test_an_error_passes_between_processes(self) -> None:
        copy = pickle.loads(pickle.dumps(SkeinError("busy", "UNAVAILABLE", temporary=True)))
        self.assertEqual((str(copy), copy.code, copy.temporary), ("busy", "UNAVAILABLE", True))


class Failover(unittest.TestCase):
    def test_only_a_temporary_error_moves_later_calls_to_the_next_router(self) -> None:
        routers = Routers(parse_urls("http://a,http://b"))
        for temporary, steps in (True, 1), (False, 0):
            before = routers.turn
            with self.assertRaises(SkeinError):
                Attempts(routers, patience=0).failed(SkeinError("refused", "UNAVAILABLE", temporary))
            self.assertEqual(routers.turn - before, steps)

    def test_only_the_wait_behind_failing_calls_uses_up_the_patience(self) -> None:
        with mock.patch("time.monotonic", return_value=0) as clock:
            routers = Routers(parse_urls("http://a"))
            first, second, third = (Attempts(routers, patience=30) for _ in range(3))

            clock.return_value = 100
            first.succeeded()
            self.assertEqual(second.begin(5)["read"], 5)
            with self.assertLogs("skein_mesh"):
                second.failed(OSError("no route"))

            clock.return_value = 140
            with self.assertRaises(SkeinError) as overdue:
                third.begin(5)
            with self.assertRaisesRegex(SkeinError, "behind others: .*no route") as caught:
                third.failed(overdue.exception)
            self.assertTrue(caught.exception.temporary)

    def test_retries_and_later_calls_do_not_wait_for_each_other(self) -> None:
        received, retried = [], asyncio.Event()

        async def respond(request: httpx.Request) -> httpx.Response:
            received.append(json.loads(request.content)["user"])
            if received.count("a") == 2:
                retried.set()
            if received[-1] == "b":
                await asyncio.wait_for(retried.wait(), 180)
            return httpx.Response(503 if len(received) == 1 else 200, json={})

        async def call_all() -> None:
            async with AsyncClient("http://127.0.0.1") as client:
                await asyncio.gather(*(client.call("/v1/disconnect", {"user": user}) for user in "abc"))

        with (
            mock.patch("httpx.AsyncHTTPTransport", lambda **_: httpx.MockTransport(respond)),
            mock.patch("skein_mesh._pool.MAX_OPEN_CALLS", 1),
            self.assertLogs("skein_mesh"),
        ):
            asyncio.run(call_all())
        self.assertEqual(received, ["a", "b", "a", "c"])


class Encoding(unittest.TestCase):
    def test_the_types_of_a_row_become_strings(self) -> None:
        for value, want in [
            (uuid.UUID(int=1), "00000000-0000-0000-0000-000000000001"),
            (Decimal("9.90"), "9.90"),
            (datetime.date(2027, 1, 9), "2027-01-09"),
            (datetime.time(12, 30), "12:30:00"),
            (datetime.datetime(2027, 1, 9, 12, tzinfo=datetime.timezone.utc), "2027-01-09T12:00:00+00:00"),
            (MappingProxyType({"a": [Decimal(1)]}), {"a": ["1"]}),
        ]:
            with self.subTest(value):
                self.assertEqual(json.loads(encode_call("/v1/disconnect", {"user": value})[1]), {"user": want})
                self.assertEqual(jwt.decode(sign_token("k" * 32, 1, org=value), "k" * 32, ["HS256"])["org"], want)

    def test_other_types_are_refused(self) -> None:
        for value in {1}, object(), datetime.timedelta(1):
            with self.assertRaisesRegex(TypeError, type(value).__name__):
                encode_call("/v1/disconnect", {"user": value})

    def test_the_times_of_a_token_are_numbers(self) -> None:
        token = sign_token("k" * 32, 1, exp=datetime.datetime(2100, 1, 1, tzinfo=datetime.timezone.utc))
        self.assertEqual(jwt.decode(token, "k" * 32, ["HS256"])["exp"], 4102444800)


def saved_forms(old: str, new: str) -> list[str | bytes]:
    rotated = f"# rotated\r\n{old}\r\n\r\n{new}  # since January\r\n\r\n"
    with_mark = f"{new}\n".encode("utf-8-sig")
    return [
        *(new, f" {new}\u200b\n", f"{old}\r{new}", f"{old}\n\ufeff{new}\n// end"),
        *(rotated, rotated.encode("utf-16"), with_mark, with_mark.decode(), with_mark.decode("cp1252")),
    ]


class SecretFiles(unittest.TestCase):
    def test_the_newest_secret_signs_tokens(self) -> None:
        for content in saved_forms("o" * 43, "n" * 43):
            with self.subTest(content):
                self.assertEqual(jwt.decode(sign_token(content, "ada"), "n" * 43, ["HS256"])["sub"], "ada")

    def test_a_key_of_django_signs_as_it_is(self) -> None:
        for key in "#k(2=" + "x" * 45, "django-insecure-a#b$c" + "x" * 45:
            self.assertEqual(jwt.decode(sign_token(f"{key}\n", "ada"), key, ["HS256"])["sub"], "ada")

    def test_a_secret_that_openssl_has_wrapped_signs_whole(self) -> None:
        key = "k" * 64 + "\n" + "k" * 22 + "=="
        self.assertEqual(jwt.decode(sign_token(f"{key}\n", "ada"), key, ["HS256"])["sub"], "ada")

    def test_the_newest_api_key_is_sent(self) -> None:
        for content in saved_forms("o" * 43, "n" * 43):
            with self.subTest(content):
                self.assertEqual(Client("http://localhost", content)._headers["authorization"], "Bearer " + "n" * 43)

    def test_what_cannot_sign_is_refused(self) -> None:
        for content, want in [
            ("# only a comment, which is long enough", "fewer than 32"),
            ("k" * 43 + "\nshort", "fewer than 32"),
            ("-----BEGIN PRIVATE KEY-----\n" + "k" * 64, "PEM or JSON"),
            (b"\xff" * 32, "not text"),
        ]:
            with self.subTest(content), self.assertRaisesRegex(ValueError, want):
                sign_token(content, "ada")


FIRST_CALL = """
import socket, sys, threading
from skein_mesh import Client

def respond():
    with server.accept()[0] as connection:
        connection.sendall(b"HTTP/1.1 200 OK\\r\\ncontent-length: 2\\r\\n\\r\\n{}")
        while connection.recv(4096):
            pass

server = socket.create_server(("127.0.0.1", 0))
threading.Thread(target=respond).start()
with Client(f"http://127.0.0.1:{server.getsockname()[1]}") as client:
    before = set(sys.modules)
    client.call("/v1/disconnect")
    print(sorted(set(sys.modules) - before))
"""


class Forks(unittest.TestCase):
    def test_a_call_imports_nothing_whose_lock_a_fork_could_copy(self) -> None:
        self.assertEqual(subprocess.check_output([sys.executable, "-B", "-c", FIRST_CALL], text=True), "[]\n")


class Signatures(unittest.TestCase):
    old, new = os.urandom(32), os.urandom(32)
    secrets = f"# rotated\nwhsec_{base64.b64encode(old).decode()}\nwhsec_{base64.b64encode(new).decode()} # new\n"

    def headers(self, key: bytes, age: int = 0) -> dict[str, str]:
        sent = str(int(time.time()) - age)
        signature = base64.b64encode(hmac.digest(key, f"id.{sent}.[1]".encode(), "sha256")).decode()
        return {"Webhook-Id": "id", "Webhook-Timestamp": sent, "Webhook-Signature": f"v1,other v1,{signature}"}

    def test_each_secret_is_accepted(self) -> None:
        for key in self.old, self.new:
            self.assertEqual(verify(self.secrets, self.headers(key), b"[1]"), [1])

    def test_each_form_of_the_file_is_read(self) -> None:
        for content in saved_forms(*(f"whsec_{base64.b64encode(key).decode()}" for key in (self.old, self.new))):
            with self.subTest(content):
                self.assertEqual(verify(content, self.headers(self.new), b"[1]"), [1])

    def test_other_requests_are_rejected(self) -> None:
        for headers, body in [
            ({}, b"[1]"),
            ({"webhook-signature": "é", "webhook-timestamp": "soon"}, b"[1]"),
            (self.headers(self.new), b"[2]"),
            (self.headers(os.urandom(32)), b"[1]"),
            (self.headers(self.new, age=3600), b"[1]"),
            (self.headers(self.new, age=-3600), b"[1]"),
        ]:
            with self.subTest(headers), self.assertRaises(SkeinError):
                verify(self.secrets, headers, body)

    def test_missing_secrets_open_nothing(self) -> None:
        for secrets in "", [], "whsec_", "whsec_c2hvcnQ=", "${SECRET}":
            with self.subTest(secrets), self.assertRaises(ValueError):
                verify(secrets, self.headers(b""), b"[1]")
        self.assertRaises(ValueError, sign_token, "token.key", "ada")
        self.assertRaises(ValueError, sign_token, "k" * 32, None)


class Streams(unittest.TestCase):
    def feed(self, subscription: Subscription, *results: dict[str, object]) -> list[Message | Reset]:
        text = "".join(json.dumps({"result": result}, ensure_ascii=False) + "\n" for result in results).encode()
        return [item for byte in text for item in subscription.feed(bytes([byte]))]

    def test_follow_starts_only_when_it_has_a_position(self) -> None:
        following = Subscription("t", since="")
        self.assertEqual(self.feed(following, {"subscribed": {}}), [])
        resumed = {"resumed": {"topic": "t", "recovered": True, "cursor": "1"}}
        self.assertEqual(self.feed(following, resumed), [Reset("t", "1")])
        self.assertEqual(self.feed(following, {"subscribed": {}}, resumed), [])

    def test_a_broken_line_and_a_message_without_a_cursor_keep_the_position(self) -> None:
        following = Subscription("t", since="1")
        self.feed(following, {"message": {"topic": "t", "event": "e"}, "resume_token": "a"})
        self.assertEqual(list(following.feed(b'{"result": {"mess')), [])
        self.assertEqual(
            json.loads(following.begin()), {"topics": [{"pattern": "t", "since": "1"}], "resume_token": "a"}
        )
        self.assertEqual(self.feed(following, {"heartbeat": {}}), [])

    def test_a_huge_integer_does_not_end_the_stream(self) -> None:
        line = '{"result": {"message": {"topic": "t", "event": "e", "payload": {"n": %s}}}}\n' % ("9" * 5000)
        items = list(Subscription("t").feed(line.encode()))
        self.assertEqual(items, [Message("t", "e", {"n": Decimal("9" * 5000)})])

    def test_each_loss_is_reported(self) -> None:
        results = {"subscribed": {"continued": True}}, {"subscribed": {"continued": False}}, {"erased": {"topic": "t"}}
        self.assertEqual(self.feed(Subscription("*"), *results), [Reset(), Reset("t")])
