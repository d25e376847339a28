"""An app for Gunicorn and for Celery. It uses its client before they fork."""

import os
from collections.abc import Callable

from celery import Celery

from skein_mesh import Client

skein = Client.from_env()
skein.publish("order:start", "e")
tasks = Celery(broker=os.environ["BROKER"], backend=os.environ["BROKER"])


@tasks.task(name="publish")
def publish(topic: str, number: int) -> str:
    return skein.publish(topic, "e", {"n": number})


def web(environ: dict[str, str], respond: Callable[..., object]) -> list[bytes]:
    cursor = publish(environ["PATH_INFO"][1:], int(environ["QUERY_STRING"]))
    respond("200 OK", [])
    return [cursor.encode()]
