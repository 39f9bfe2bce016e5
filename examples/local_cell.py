"""Starts a throwaway cell on this machine, for the examples, the tests and the benchmark."""

import contextlib
import json
import os
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

BINARY = os.environ.get("STRAKE_BIN", "strake")


def command(*args: str, **options: Any) -> Any:
    """Run the strake command and return its result."""
    done = subprocess.run([BINARY, *args, "-o", "json"], stdout=subprocess.PIPE, check=True, **options)
    return json.loads(done.stdout)


def wait_until(condition: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + 120
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out waiting until {what}")
        time.sleep(0.05)


@contextlib.contextmanager
def daemon(*args: str, **options: Any) -> Iterator[subprocess.Popen[str]]:
    """Run the strake command until the with block ends."""
    with subprocess.Popen([BINARY, *args], stdout=subprocess.PIPE, text=True, **options) as process:
        try:
            yield process
        finally:
            process.terminate()


def first_result(process: subprocess.Popen[str]) -> Any:
    """Return the JSON object that a daemon prints when it is ready."""
    text = ""
    for line in process.stdout or ():
        text += line
        with contextlib.suppress(ValueError):
            return json.loads(text)
    raise RuntimeError(f"{process.args!r} has exited")


@dataclass
class LocalCell:
    address: str
    metrics: str  # a URL
    directories: list[str]  # where the servers keep their data
    chunk_server: subprocess.Popen[str]  # one of the six, in a process of its own


@contextlib.contextmanager
def local_cell() -> Iterator[LocalCell]:
    """Run a cell of six chunk servers and an agent, and point STRAKE_CELL at it."""
    with contextlib.ExitStack() as stack:
        dev = stack.enter_context(daemon(
            "dev", "--chunkds", "5", "--listen", "127.0.0.1:0", "--metrics", "127.0.0.1:0", "-o", "json",
        ))
        started = first_result(dev)
        os.environ["STRAKE_CELL"] = started["cell"]
        os.environ.pop("STRAKE_AGENT", None)
        device = stack.enter_context(tempfile.TemporaryDirectory())
        sixth = stack.enter_context(daemon(
            "chunkd", "serve", "--device", device, "--listen", "127.0.0.1:0", "--control", "127.0.0.1:0",
            "--calibrate=false",
        ))
        wait_until(lambda: sum(s["state"] == "up" for s in command("server", "ls")["servers"]) == 6, "all are up")
        yield LocalCell(started["cell"], started["metrics"], [started["dir"], device], sixth)
