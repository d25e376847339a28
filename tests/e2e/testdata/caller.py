"""Makes calls without a pause until its input ends: caller.py KIND ADDRESS,ADDRESS...

It prints "calling" after the first response, and at the end the result as JSON. It runs in a folder
with the generated package, and with routers.py of examples/python-grpc.
"""

import itertools
import json
import multiprocessing
import os
import queue
import sys
import threading
import time

sys.path.insert(0, os.getcwd())

import grpc
from skein.presence.v1 import presence_pb2, presence_pb2_grpc
from skein.router.v1 import router_pb2, router_pb2_grpc

kind, addresses = sys.argv[1:]
os.environ["SKEIN_TARGET"] = "ipv4:" + addresses


def generated(options, wait=False):
    channel = grpc.insecure_channel(os.environ["SKEIN_TARGET"], options)
    router = router_pb2_grpc.RouterServiceStub(channel)
    lists = presence_pb2_grpc.PresenceServiceStub(channel)
    message = router_pb2.PublishRequest(topic="room:1", event="e")
    calls = [
        (router.Publish, message),
        (router.PublishBatch, router_pb2.PublishBatchRequest(messages=[message])),
        (router.History, router_pb2.HistoryRequest(topic="room:1", page_size=1)),
        (router.Disconnect, router_pb2.DisconnectRequest(user="ada")),
        (lists.Count, presence_pb2.CountRequest(topics=["presence:1"])),
    ]
    return [lambda m=m, r=r: m(r, timeout=60, wait_for_ready=wait) for m, r in calls[: 2 if wait else None]]


def manual():
    """Each call publishes a number, and must receive exactly that number next."""
    import routers as example

    worker = multiprocessing.get_context("fork").Process(target=example.publish, args=["room:fork", "n", {}], daemon=True)
    worker.start()
    worker.join(60)
    assert worker.exitcode == 0, "a process that was forked after the import cannot publish"

    received = queue.Queue()
    numbers = itertools.count()

    def read():
        for message in example.subscribe("room:page", since=""):
            received.put(message and json.loads(message.payload.json))

    def call():
        sent = {"n": next(numbers)}
        for _ in range(2):
            example.publish("room:page", "n", sent, key=f"number-{sent['n']}")
        got = received.get(timeout=60)
        assert got == sent, f"published {sent}, but received {got}"

    threading.Thread(target=read, daemon=True).start()
    assert received.get(timeout=60) is None, "the subscription does not report its start"
    return [call]


calls = {
    "default": lambda: generated([]),
    "round_robin": lambda: generated([("grpc.lb_policy_name", "round_robin")]),
    "seldom": lambda: generated([])[:1],
    "wait": lambda: generated([], wait=True),
    "manual": manual,
}[kind]()
done, failures, ended = [], [], threading.Event()


def repeat(call):
    while not ended.is_set():
        try:
            call()
            done.append(call)
        except (grpc.RpcError, AssertionError, queue.Empty) as error:
            failures.append(repr(error))
        time.sleep(1.5 if kind == "seldom" else 0.005)  # An idle channel does not read its socket.


calls[0]()
print("calling", flush=True)
threads = [threading.Thread(target=repeat, args=[call]) for call in calls]
for thread in threads:
    thread.start()
sys.stdin.read()
ended.set()
for thread in threads:
    thread.join()
print(json.dumps({"calls": len(done), "failures": failures}), flush=True)
os._exit(0)
