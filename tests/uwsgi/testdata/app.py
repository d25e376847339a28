"""A handler that counts the pushes that it receives."""

import itertools

from flask import Flask, request

application = Flask(__name__)
received = itertools.count(1)


@application.before_request
def gateway():
    if request.headers.get("X-Api-Key") != "a, secret":
        return "", 403
    return None


@application.post("/skein/join/")
def join():
    return {"user": request.json["caller"]["topic"]}


@application.post("/skein/push/")
def push():
    return {"reply": {"status": "ok", "response": {"received": next(received), "sent": request.json["payload"]["n"]}}}
