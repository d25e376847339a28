"""The driver for the Python package, see ../doc.go. Its argument is sync or asyncio."""

import asyncio
import json
import sys
import threading

from skein_mesh import AsyncClient, Client, Message, Reset, SkeinError

printing = threading.Lock()


def report(*words: str) -> None:
    with printing:
        print(*words, flush=True)


def describe(error: SkeinError) -> str:
    return f"{error.code} {json.dumps(str(error))}"


def show(item: Message | Reset) -> None:
    if isinstance(item, Reset):
        report("subscribed")
    else:
        report("message", item.payload["id"])


def run_threads() -> None:
    skein = Client.from_env()

    def publish(name: str, size: str, topic: str) -> None:
        try:
            skein.publish(topic, "e", {"id": name, "pad": "x" * int(size)})
            report("ok", name)
        except SkeinError as error:
            report("failed", name, describe(error))

    def subscribe() -> None:
        try:
            for item in skein.subscribe("order:*"):
                show(item)
        except SkeinError as error:
            report("ended", describe(error))

    threading.Thread(target=subscribe, daemon=True).start()
    for line in sys.stdin:
        threading.Thread(target=publish, args=line.split(), daemon=True).start()


async def run_tasks() -> None:
    skein = AsyncClient.from_env()

    async def publish(name: str, size: str, topic: str) -> None:
        try:
            await skein.publish(topic, "e", {"id": name, "pad": "x" * int(size)})
            report("ok", name)
        except SkeinError as error:
            report("failed", name, describe(error))

    async def subscribe() -> None:
        try:
            async for item in skein.subscribe("order:*"):
                show(item)
        except SkeinError as error:
            report("ended", describe(error))

    async with asyncio.TaskGroup() as tasks:
        subscription = tasks.create_task(subscribe())
        while line := await asyncio.to_thread(sys.stdin.readline):
            tasks.create_task(publish(*line.split()))
        subscription.cancel()


if sys.argv[1] == "sync":
    run_threads()
else:
    asyncio.run(run_tasks())
