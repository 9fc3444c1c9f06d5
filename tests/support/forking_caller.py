"""A program that forks while its client has an idle connection. Arguments: "sync" or "async", and the server's URL.

The processes take turns, so nothing depends on a race. Each prints its name and the answers that it got.
"""

import asyncio
import gc
import json
import os
import sys
import threading
import traceback
from concurrent.futures import ThreadPoolExecutor

from parsegate_client import AsyncClient, Client, _connection
from tests.support.scripted_gateway import TOKEN

THREADS = 4
_connection.KEEP_ALIVE_S = 60  # On a busy machine, a connection could expire while a child has its turn.
kind, url = sys.argv[1:]
client = (Client if kind == "sync" else AsyncClient)(url, TOKEN, max_retries=0, timeout=5)
runners = {}


def finish(call):
    if kind == "sync":
        return call
    runner = runners.setdefault((os.getpid(), threading.get_ident()), asyncio.Runner())
    return runner.run(call)


def ask():
    return finish(client.request("GET", "/number")).json()


def ask_in_threads():
    start = threading.Barrier(THREADS)
    with ThreadPoolExecutor(THREADS, initializer=start.wait) as threads:
        return list(threads.map(lambda _: ask(), range(THREADS)))


def close():
    finish(client.close() if kind == "sync" else client.aclose())
    gc.collect()


def show(name, work):
    try:
        outcome = work()
    except Exception as error:  # noqa: BLE001
        traceback.print_exc()
        outcome = type(error).__name__
    print(json.dumps([name, outcome]), flush=True)


def in_child(name, work):
    if os.fork() == 0:
        show(name, work)
        os._exit(0)
    os.wait()


def ask_between_children():
    answers = [ask()]
    for name, work in {"child": lambda: [ask(), ask()], "child's threads": ask_in_threads, "closer": close}.items():
        in_child(name, work)
        answers.append(ask())
    return answers


show("parent", ask_between_children)
close()
in_child("child of a closed client", ask)
