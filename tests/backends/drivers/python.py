"""The driver for examples/python-grpc, see ../doc.go.

It runs in a folder with the generated package, and with a copy of routers.py.
"""

import importlib
import json
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc
from skein.handler.v1 import handler_pb2, handler_pb2_grpc

example = importlib.import_module("routers")
printing = threading.Lock()


def report(*words: str) -> None:
    with printing:
        print(*words, flush=True)


def describe(error: grpc.RpcError) -> str:
    return f"{error.code().name} {json.dumps(error.details())}"


def publish(name: str, size: str, topic: str) -> None:
    try:
        example.publish(topic, "e", {"id": name, "pad": "x" * int(size)})
        report("ok", name)
    except grpc.RpcError as error:
        report("failed", name, describe(error))


def subscribe() -> None:
    try:
        for message in example.subscribe("order:*"):
            if message is None:
                report("subscribed")
            else:
                report("message", json.loads(message.payload.json)["id"])
    except grpc.RpcError as error:
        report("ended", describe(error))


class Handler(handler_pb2_grpc.ChannelHandlerServicer):
    def Push(self, _request: handler_pb2.PushRequest, _context: grpc.ServicerContext) -> handler_pb2.PushResponse:
        return handler_pb2.PushResponse()


server = grpc.server(ThreadPoolExecutor(2))
handler_pb2_grpc.add_ChannelHandlerServicer_to_server(Handler(), server)
server.add_insecure_port(os.environ["SKEIN_HANDLER"])
server.start()
threading.Thread(target=subscribe, daemon=True).start()
for line in sys.stdin:
    threading.Thread(target=publish, args=line.split(), daemon=True).start()
