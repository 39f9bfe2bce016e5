"""Finds an agent, or starts one."""

import contextlib
import functools
import json
import os
import shutil
import subprocess
import sys
from typing import Any

from . import _wait, errors
from ._connection import Connection

NODE_SOCKET = "/run/strake-agent/agent.sock"
BUNDLED = os.path.join(os.path.dirname(__file__), "bin", "strake")
# How long the node's agent may take to answer before a private one is started, in seconds.
_NODE_TIMEOUT = 30.0
_IMPORTED_BY = os.getpid()


class NoBinary(errors.UnavailableError):
    """There is no agent, and no way to start one."""


def dial(path: str | None, hello: dict[str, Any]) -> Connection:
    """Connect to the agent at path. Without a path, use the node's agent, or else a private one."""
    if path:
        return _dial(path, hello)
    with contextlib.suppress(
        errors.UnavailableError, errors.WrongCellError, errors.PermissionDeniedError, errors.VersionError,
        errors.DeadlineError,
    ), _wait.at_most(_NODE_TIMEOUT):
        return _dial(NODE_SOCKET, hello)
    _wait.current().tick(f"the agent at {NODE_SOCKET} does not answer")
    path = _start(hello["cell"])
    with contextlib.suppress(errors.UnavailableError):
        return _dial(path, hello)
    # An idle private agent may have exited just after the command found it.
    return _dial(_start(hello["cell"]), hello)


def _dial(path: str, hello: dict[str, Any]) -> Connection:
    try:
        return Connection(path, hello)
    except errors.Error:
        raise
    except OSError as error:
        kind = errors.PermissionDeniedError if isinstance(error, PermissionError) else errors.UnavailableError
        raise kind(
            f"cannot connect to the strake agent at {path}: {error.strerror or error}",
            "start it with `strake agent serve`, or unset STRAKE_AGENT to get a private agent",
        ) from None


def _start(cell: str | None) -> str:
    """Return the socket of the user's agent for a cell, or else of a private agent, started if needed."""
    binary = os.environ.get("STRAKE_BIN") or (BUNDLED if os.path.exists(BUNDLED) else shutil.which("strake"))
    hint = "install the strake binary, or set STRAKE_BIN to it, or STRAKE_AGENT to an agent's socket"
    if not binary:
        raise NoBinary("no strake agent is running, and there is no strake binary to start one", hint)
    command = [binary, "agent", "start", "-o", "json", *(["--cell", cell] if cell else [])]
    try:
        done = _run(command, {**os.environ, "STRAKE_AGENT_OWNER": str(_owner())})
    except errors.Error:
        raise
    except OSError as error:
        raise NoBinary(f"cannot run {binary}: {error.strerror}", hint) from None
    if done.returncode != 0:
        if output := done.stderr.strip() or done.stdout.strip():
            raise errors._decode(output)
        raise errors.UnavailableError(f"`{binary} agent start` failed with status {done.returncode}", hint)
    try:
        return str(json.loads(done.stdout)["socket"])
    except (ValueError, KeyError, TypeError):
        raise errors.UnavailableError(f"`{binary} agent start` did not print an agent's socket", hint) from None


@functools.cache  # a forked child inherits the result
def _owner() -> int:
    """Return the ID of this program's main process, so that its workers share its agent."""
    multiprocessing = sys.modules.get("multiprocessing")
    parent = multiprocessing.parent_process() if multiprocessing and os.getpid() == _IMPORTED_BY else None
    return int(parent.pid) if parent else _IMPORTED_BY


def _run(command: list[str], environment: dict[str, str]) -> subprocess.CompletedProcess[bytes]:
    wait = _wait.current()
    with subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=environment,
    ) as process:
        try:
            while True:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    output = process.communicate(timeout=wait.tick("no agent that reaches the cell is ready yet"))
                    return subprocess.CompletedProcess(command, process.returncode, *output)
        except BaseException:
            process.kill()
            raise


def main() -> None:
    """Run the bundled binary. This is the `strake` command that the wheel installs."""
    os.execv(BUNDLED, ["strake", *sys.argv[1:]])
