"""Finds an agent, or starts one."""

import contextlib
import json
import os
import shutil
import subprocess
import sys
from typing import Any

from . import errors
from ._connection import Connection

NODE_SOCKET = "/run/strake-agent/agent.sock"
BUNDLED = os.path.join(os.path.dirname(__file__), "bin", "strake")


def dial(path: str | None, hello: dict[str, Any]) -> Connection:
    """Connect to the agent at path. Without a path, use the node's agent, or else a private one."""
    if path:
        return _dial(path, hello)
    with contextlib.suppress(
        errors.UnavailableError, errors.WrongCellError, errors.PermissionDeniedError, errors.VersionError,
    ):
        return _dial(NODE_SOCKET, hello)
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
    """Return the socket of the user's agent for a cell, and start one if none runs."""
    binary = os.environ.get("STRAKE_BIN") or (BUNDLED if os.path.exists(BUNDLED) else shutil.which("strake"))
    hint = "install the strake binary, or set STRAKE_BIN to it, or STRAKE_AGENT to an agent's socket"
    if not binary:
        raise errors.UnavailableError("no strake agent is running, and there is no strake binary to start one", hint)
    command = [binary, "agent", "start", "-o", "json", *(["--cell", cell] if cell else [])]
    try:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True)
    except OSError as error:
        raise errors.UnavailableError(f"cannot run {binary}: {error.strerror}", hint) from None
    if done.returncode != 0:
        if output := done.stderr.strip() or done.stdout.strip():
            raise errors._decode(output)
        raise errors.UnavailableError(f"`{binary} agent start` failed with status {done.returncode}", hint)
    try:
        return str(json.loads(done.stdout)["socket"])
    except (ValueError, KeyError, TypeError):
        raise errors.UnavailableError(f"`{binary} agent start` did not print an agent's socket", hint) from None


def main() -> None:
    """Run the bundled binary. This is the `strake` command that the wheel installs."""
    os.execv(BUNDLED, ["strake", *sys.argv[1:]])
