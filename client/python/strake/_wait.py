"""Call deadlines, and the notices that a blocked call prints. docs/guides/agent.md states the rule."""

from __future__ import annotations

import contextlib
import math
import sys
import threading
import time
from collections.abc import Callable

from . import errors

# A call says what it is waiting for after FIRST_NOTICE seconds, and then every NOTICE_INTERVAL.
FIRST_NOTICE = 10.0
NOTICE_INTERVAL = 60.0
# The longest that a waiting thread sleeps before it looks at the clock.
TICK = 1.0
# How long after a deadline the agent may take to report it. Its error names the cause.
GRACE = 0.25


class _Thread(threading.local):
    wait: Wait | None = None


_thread = _Thread()
_last_notice = -math.inf


class Wait:
    """One call of the public API: `with Wait(timeout, "open v"):` bounds all requests in the block.

    A Wait without an owner bounds every Wait inside it. One with an owner, such as a handle,
    replaces those of the same owner and does not affect others. A signal handler that
    interrupts a read therefore does not inherit its deadline.
    """

    __slots__ = "what", "timeout", "deadline", "_owner", "_began", "_notice_at", "_noticed", "_outer"

    def __init__(self, timeout: float | None, what: str, owner: object = None) -> None:
        self.what, self.timeout, self._owner = what, timeout, owner
        self._began = time.monotonic()
        self.deadline = math.inf if timeout is None else self._began + check_timeout(timeout)
        self._notice_at = self._began + FIRST_NOTICE
        self._noticed = False

    def __enter__(self) -> Wait:
        outer = self._outer = _thread.wait
        if outer is not None:
            if outer._owner is None:
                if outer.deadline <= self.deadline:
                    return outer
            elif outer._owner is self._owner:
                return outer
        _thread.wait = self
        return self

    def __exit__(self, kind: object, *exception: object) -> None:
        _thread.wait = self._outer
        if self._noticed and kind is None:
            _say(f"{self.what}: done after {time.monotonic() - self._began:.0f} s")

    def remaining(self) -> float:
        return self.deadline - time.monotonic()

    def milliseconds(self) -> int:
        """Return the remaining timeout in milliseconds for a request, where 0 is no limit."""
        if self.deadline == math.inf:
            return 0
        left = self.remaining() * 1000
        return 0 if left > 0xFFFFFFFF else max(math.ceil(left), 1)

    def expired(self, reason: str) -> errors.DeadlineError:
        return errors.DeadlineError(
            f"{self.what}: timed out after {self.timeout:g} s: {reason}",
            "check `strake status` and the agent's log, or raise the timeout",
        )

    def tick(self, reason: str, ask: Callable[[], str] | None = None, grace: float = 0) -> float:
        """Return how long a blocked thread may sleep before it calls tick again.

        Past the deadline, raise DeadlineError. If a notice is due, print it. ask may find a
        better reason for the notice, and may take a while.
        """
        global _last_notice
        now = time.monotonic()
        if now >= self.deadline + grace:
            raise self.expired(reason)
        if now >= self._notice_at:
            self._notice_at = now + NOTICE_INTERVAL
            if now >= _last_notice + FIRST_NOTICE:  # one thread prints the notice for all
                _last_notice, self._noticed = now, True
                _say(f"{self.what}: waiting for {now - self._began:.0f} s: {ask() if ask else reason}")
        return max(min(TICK, min(self._notice_at, self.deadline + grace) - time.monotonic()), 0)

    def acquire(self, lock: threading.Lock, reason: str) -> None:
        """Take a lock whose holder may be waiting too."""
        while not lock.acquire(timeout=self.tick(reason)):
            pass


class Independent(Wait):
    """A Wait that ignores outer Waits, such as the Wait of a call that a signal has interrupted."""

    def __enter__(self) -> Wait:
        self._outer, _thread.wait = _thread.wait, self
        return self


def current() -> Wait:
    """Return the Wait of the call that this thread is in."""
    return _thread.wait or Wait(None, "request")


def at_most(seconds: float) -> Wait:
    """Return a Wait for a step of the current call that times out after the given seconds."""
    outer = current()
    return Wait(max(min(seconds, outer.remaining()), 1e-3), outer.what, owner=object())


def check_timeout(timeout: float) -> float:
    if not timeout > 0:
        raise errors.InvalidArgumentError(f"timeout {timeout} is not a positive number of seconds")
    return timeout


def _say(text: str) -> None:
    with contextlib.suppress(Exception):  # stderr may be closed, or in use by the code that a signal interrupted
        sys.stderr.write(f"strake: {text}\n")
        sys.stderr.flush()
