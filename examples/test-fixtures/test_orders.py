import json
import os
import subprocess
import unittest
from collections.abc import Iterator
from contextlib import contextmanager
from urllib.request import urlopen


@contextmanager
def running_skein(app_url: str) -> Iterator[dict[str, str]]:
    command = ["skein", "dev", "--config", "skein.yaml", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "-o", "json"]
    with subprocess.Popen(command, env={**os.environ, "APP_URL": app_url}, stdout=subprocess.PIPE) as skein:
        try:
            line = skein.stdout.readline() if skein.stdout else b""
            assert line, "Skein did not start"
            yield json.loads(line)
        finally:
            skein.terminate()


def ship(api: str, order: int) -> None:  # stands for your app
    message = {"topic": f"order:{order}", "event": "shipped", "payload": {"by": "bike"}}
    urlopen(f"{api}/v1/publish", json.dumps(message).encode()).close()


class Orders(unittest.TestCase):
    def test_shipping_is_published(self) -> None:
        with running_skein("http://127.0.0.1:8000") as skein:
            ship(f"http://{skein['http']}", 1)
            with urlopen(f"http://{skein['http']}/v1/history?topic=order:1") as response:
                events = [message["event"] for message in json.load(response)["messages"]]
        self.assertEqual(events, ["shipped"])
