"""Publishes and subscribes over gRPC while routers restart or fail."""

import functools
import json
import logging
import math
import os
import random
import threading
import time
import uuid
from collections.abc import Iterator
from pathlib import Path

import grpc
from skein.payload.v1.payload_pb2 import Payload
from skein.router.v1 import router_pb2, router_pb2_grpc

logger = logging.getLogger(__name__)

# If the fleet tolerates pauses of a router, the waits below grow by the same amount.
EXTRA = int((os.getenv("SKEIN_FAILURE_TIMEOUT") or "3s").removesuffix("s")) - 3
if not 0 <= EXTRA <= 17:
    raise ValueError("SKEIN_FAILURE_TIMEOUT must be 3s to 20s")

OPTIONS = [
    ("grpc.service_config", Path(__file__).with_name("service_config.json").read_text()),
    # Notice a router that hangs within 12 s, by default.
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.keepalive_timeout_ms", (2 + EXTRA) * 1_000),
    ("grpc.http2.ping_timeout_ms", (2 + EXTRA) * 1_000),
    ("grpc.keepalive_permit_without_calls", 1),
    ("grpc.http2.max_pings_without_data", 0),
    # Find a restarted router within a second, even at a new address.
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1_000),
    ("grpc.dns_min_time_between_resolutions_ms", 1_000),
    ("grpc.max_receive_message_length", 16 * 2**20),
    # The certificates of the routers have this name instead of their addresses.
    ("grpc.ssl_target_name_override", "skein.internal"),
]


@functools.cache
def router() -> router_pb2_grpc.RouterServiceStub:
    credentials = grpc.composite_channel_credentials(
        grpc.ssl_channel_credentials(Path(os.environ["SKEIN_TLS_CA"]).read_bytes()),
        grpc.access_token_call_credentials(os.environ["SKEIN_API_KEY"].strip()),
    )
    return router_pb2_grpc.RouterServiceStub(grpc.secure_channel(os.environ["SKEIN_TARGET"], credentials, OPTIONS))


# gRPC and proxies report a failed router with any of these codes.
TEMPORARY = {"UNAVAILABLE", "DEADLINE_EXCEEDED", "UNKNOWN", "INTERNAL", "CANCELLED"}


def pause(failures: int) -> None:
    time.sleep(0.1 * 2 ** min(failures, 4) * random.uniform(0.5, 1))


def publish(topic: str, event: str, payload: dict[str, object], key: str = "") -> str:
    """Publish a message once, even if a router fails, and return its cursor."""
    request = router_pb2.PublishRequest(
        topic=topic,
        event=event,
        payload=Payload(json=json.dumps(payload)),
        idempotency_key=key or uuid.uuid4().hex,
    )
    give_up, failures = time.monotonic() + 30 + EXTRA, 0
    while True:
        try:
            # An attempt that does not wait for a connection reports why there is none.
            return router().Publish(request, timeout=5, wait_for_ready=False).cursor
        except grpc.RpcError as error:
            if error.code().name not in TEMPORARY or time.monotonic() > give_up:
                raise
        pause(failures)
        failures += 1


# After these codes, another subscription would fail too.
FINAL = {"INVALID_ARGUMENT", "UNAUTHENTICATED", "PERMISSION_DENIED", "UNIMPLEMENTED"}


def responses(request: router_pb2.SubscribeRequest) -> Iterator[router_pb2.SubscribeResponse]:
    """Yield the responses of one stream. Cancel it if the router's heartbeats stop."""
    stream, deadline = router().Subscribe(request), time.monotonic() + 15 + EXTRA

    def watch() -> None:
        while stream.is_active() and time.monotonic() < deadline:
            time.sleep(1)
        stream.cancel()

    threading.Thread(target=watch, daemon=True).start()
    try:
        for response in stream:
            deadline = math.inf  # The time that your code needs does not count.
            yield response
            deadline = time.monotonic() + 15 + EXTRA
    finally:
        stream.cancel()


def subscribe(pattern: str, since: str | None = None) -> Iterator[router_pb2.Message | None]:
    """Yield the messages of a pattern, and None at the start and where some may be lost."""
    token, failures = "", 0
    while True:
        wanted = router_pb2.TopicSubscription(pattern=pattern, since=since)
        try:
            for response in responses(router_pb2.SubscribeRequest(topics=[wanted], resume_token=token)):
                if response.HasField("message"):
                    yield response.message
                    since = since and (response.message.cursor or since)
                elif response.HasField("resumed"):
                    if not since or not response.resumed.recovered:
                        yield None
                    since = response.resumed.cursor
                elif response.HasField("subscribed") and since is None and not response.subscribed.continued:
                    yield None
                token, failures = response.resume_token, 0
        except grpc.RpcError as error:
            if error.code().name in FINAL:
                raise
            logger.warning("subscribing again after %s: %s", error.code().name, error.details())
        pause(failures)
        failures += 1
