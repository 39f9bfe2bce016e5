"""One connection to an agent. proto/agent/README.md specifies the messages."""

from __future__ import annotations

import array
import collections
import contextlib
import itertools
import json
import math
import os
import re
import select
import socket
import struct
import threading
import weakref
from collections.abc import Callable, Iterable
from typing import Any

from . import _diagnostics, _signals, _wait, errors
from ._buffer import Buffer
from ._wait import Wait

VERSION = 1

CALL, REGISTER, UNREGISTER, READ, READ_SAMPLES, WRITE, FLUSH = range(1, 8)
CONCURRENT, STALL = 1, 2

MAX_RANGES = 16384
MAX_REQUEST_BYTES = 4 << 30
# The size of the buffers through which data passes to and from ordinary memory. Only the pages
# that a request has touched take up memory.
SCRATCH_BYTES = 64 << 20

_MAX_BODY = 1 << 20
_MAX_IDLE_SCRATCH = 32
# How long the agent may take to say what a request is waiting for, in seconds.
_ASK_TIMEOUT = 2.0
_RECEIVE_TICK = struct.pack("ll", int(_wait.TICK), 0)
_REQUEST = struct.Struct("<IIHHIIIII")
_REPLY = struct.Struct("<IIIIQ")
_CANCELED = 26

Reply = tuple[int, int, bytes]  # status, value, body


class Disconnected(errors.UnavailableError):
    """The connection has ended. Unless sent is false, the agent may have run the request."""

    sent = True


class Connection:
    """A connection that any number of threads share.

    There is no background thread. One of the threads that wait for a reply reads the socket
    and hands the other threads their replies.

    Requests are bounded by the thread's Wait. If the agent does not answer by the deadline, the
    request is abandoned. The agent may still run it, so later requests wait for its reply first.
    """

    def __init__(self, path: str, hello: dict[str, Any]) -> None:
        self.alive = True
        self._path, self._hello = path, hello
        self._unresponsive_reason = f"the agent at {path} does not answer"
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        _connections.add(self)
        self._ids = itertools.count()
        self._send_lock = threading.Lock()
        self._lock = threading.Lock()
        self._changed = threading.Condition(self._lock)
        self._reading = False  # guarded by _lock, like the next three
        self._waiters = 0
        self._replies: dict[int, Reply] = {}
        self._abandoned: dict[int, Callable[[Reply], None] | None] = {}  # undo callbacks for late successes
        self._received = b""  # belongs to the thread that is reading
        self._classes = {"inference": 1, "training": 2, "checkpoint": 3, "background": 4}
        self._scratch: list[Buffer] = []
        # Finalizers can run in the middle of a request, so they only queue their requests here.
        self._deferred: collections.deque[tuple[int, bytes, int]] = collections.deque()
        try:
            self._socket.setblocking(False)  # fail if the agent's backlog is full
            self._socket.connect(path)
            self._socket.setblocking(True)
            # A call without a deadline blocks in recv, and so saves a poll for each reply.
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, _RECEIVE_TICK)
            self.welcome = self.call("hello", {"version": VERSION, **hello})
            _check_release(path, self.welcome["release"])
        except BaseException:
            self.close()
            raise

    def call(self, method: str, params: dict[str, Any]) -> dict[str, Any]:
        undo = self._close_late_handle if method.endswith("open") else None
        if "umask" in params and not self.welcome.get("takes_umask"):  # An agent of release 0.6.0 has no ACLs.
            params = {name: value for name, value in params.items() if name != "umask"}
        result: dict[str, Any] = json.loads(self.request(CALL, _encode_call(method, params), undo=undo)[1])
        for notice in result.pop("notices", ()) if result else ():
            _diagnostics.warn(f"strake: {notice}")
        return result

    def _close_late_handle(self, reply: Reply) -> None:
        self.forget_handle(json.loads(reply[2])["handle"])

    def request(
        self, op: int, body: bytes = b"", handle: int = 0, buffer: int = 0, flags: int = CONCURRENT,
        qos: int = 0, fd: int = -1, undo: Callable[[Reply], None] | None = None,
    ) -> tuple[int, bytes]:
        """Send a request, and return the value and the body of its reply.

        undo gets the reply if the request succeeds after it was abandoned.
        """
        wait, using = _wait.current(), _signals.thread.using
        try:
            self._enter(wait, using)
            number = self._start(op, body, handle, buffer, flags, qos, fd, wait)
            return self._result(self._finish(number, wait, undo))
        finally:
            _signals.thread.using = using

    def pipeline(
        self, op: int, bodies: Iterable[bytes], handle: int, buffer: int, window: int, take: Callable[[bytes], None],
    ) -> None:
        """Send a request for each body, with up to window in flight, and pass their replies to take in order.

        A request is sent only after take has returned for the one that is window places before it.
        """
        wait, using = _wait.current(), _signals.thread.using
        sent: collections.deque[int] = collections.deque()
        try:
            self._enter(wait, using)
            for body in bodies:
                if len(sent) == window:
                    take(self._result(self._finish(sent.popleft(), wait))[1])
                sent.append(self._start(op, body, handle, buffer, CONCURRENT, 0, -1, wait))
            while sent:
                take(self._result(self._finish(sent.popleft(), wait))[1])
        except BaseException as error:
            if not isinstance(error, errors.Error):  # an interruption may have left a request out of sent
                self.close()
            for number in sent:
                self._abandon(number, None)
            raise
        finally:
            _signals.thread.using = using

    def _enter(self, wait: Wait, using: tuple[object, ...]) -> None:
        """Mark the connection as used by this thread, and do what must precede a request."""
        if self in using:
            raise errors.BusyError(
                f"{wait.what}: a signal handler has interrupted another call on the same file",
                "set a flag in the handler, and use the file after the handler has returned",
            )
        _signals.thread.using = *using, self
        if self._abandoned and self.alive:
            self._guarded(False, self._await, None, wait)
        if self._deferred:
            self._run_deferred(wait)

    def _start(self, op: int, body: bytes, handle: int, buffer: int, flags: int, qos: int, fd: int, wait: Wait) -> int:
        """Send a request, and return its number."""
        if not self.alive:
            raise _disconnected(sent=False)
        number = next(self._ids) & 0xFFFFFFFF
        message = _REQUEST.pack(len(body), number, op, flags, handle, buffer, qos, wait.milliseconds(), 0) + body
        self._guarded(False, self._send, message, fd, wait)
        return number

    def _finish(self, number: int, wait: Wait, undo: Callable[[Reply], None] | None = None) -> Reply:
        try:
            reply: Reply = self._guarded(True, self._await, number, wait)
        except errors.DeadlineError:
            if late := self._abandon(number, undo):
                return late
            raise
        return reply

    def _abandon(self, number: int, undo: Callable[[Reply], None] | None) -> Reply | None:
        """Stop waiting for a reply. If it has arrived, return it."""
        with self._lock:
            if number not in self._replies:
                self._abandoned[number] = undo
            return self._replies.pop(number, None)

    def _result(self, reply: Reply) -> tuple[int, bytes]:
        status, value, body = reply
        if status == _CANCELED:  # the agent is shutting down
            self.close()
            raise _disconnected(sent=True)
        if status:
            raise errors._decode(body)
        return value, body

    def _guarded(self, sent: bool, step: Callable[..., Any], *args: Any) -> Any:
        """Run a step that uses the socket, and close the connection if it fails other than by its deadline."""
        try:
            return step(*args)
        except errors.DeadlineError:
            raise
        except BaseException as error:
            # After an interruption such as KeyboardInterrupt the stream may be out of sync.
            # Closing it also cancels the request.
            ended = isinstance(error, OSError) and (error.errno is not None or not self.alive)
            self.close()
            if ended:
                raise _disconnected(sent) from None
            raise

    def _send(self, message: bytes, fd: int, wait: Wait) -> None:
        rights = [(socket.SOL_SOCKET, socket.SCM_RIGHTS, array.array("i", [fd]))] if fd >= 0 else ()
        flags, rest = socket.MSG_NOSIGNAL | socket.MSG_DONTWAIT, message
        if not self._send_lock.acquire(False):
            wait.acquire(self._send_lock, self._unresponsive_reason)
        try:
            while rest:
                try:
                    n = self._socket.sendmsg([rest], rights, flags) if rights else self._socket.send(rest, flags)
                    rest, rights = rest[n:], ()
                except BlockingIOError:
                    self._poll(select.POLLOUT, wait.tick(self._unresponsive_reason, self._ask_wait_reason))
        except BaseException:
            if rest is not message:  # part of the message was sent
                self.close()
            raise
        finally:
            self._send_lock.release()

    def _await(self, number: int | None, wait: Wait) -> Reply | None:
        """Wait for the reply to a request, or if number is None, for the replies to all abandoned requests."""
        while True:
            with self._lock:
                if number in self._replies:
                    return self._replies.pop(number)
                if number is None and not self._abandoned:
                    return None
                if not self._reading:
                    self._reading = True
                    break
            pause = self._tick(wait)
            with self._lock:
                if self._reading and (self._abandoned if number is None else number not in self._replies):
                    self._waiters += 1
                    try:
                        self._changed.wait(pause)
                    finally:
                        self._waiters -= 1
        try:
            while number is not None or self._abandoned:
                answered, reply = self._receive(wait)
                if answered == number:
                    return reply
                self._deliver(answered, reply)
            return None
        except errors.DeadlineError:
            raise
        except BaseException:
            self.close()  # before another thread continues reading
            raise
        finally:
            with self._lock:
                self._reading = False
                if self._waiters:
                    self._changed.notify_all()

    def _deliver(self, number: int, reply: Reply) -> None:
        with self._lock:
            if number not in self._abandoned:
                self._replies[number] = reply
            elif (undo := self._abandoned.pop(number)) and reply[0] == 0:
                undo(reply)
            self._changed.notify_all()

    def _receive(self, wait: Wait) -> tuple[int, Reply]:
        """Read the next reply. If the deadline passes, keep the bytes received so far."""
        if len(self._received) < _REPLY.size:
            self._fill(_REPLY.size, wait)
        length, number, status, _, value = _REPLY.unpack_from(self._received)
        end = _REPLY.size + length
        if len(self._received) < end:
            self._fill(end, wait)
        body, self._received = self._received[_REPLY.size:end], self._received[end:]
        return number, (status, value, body)

    def _fill(self, n: int, wait: Wait) -> None:
        while len(self._received) < n:
            if wait.deadline != math.inf:
                pause = min(max(wait.remaining() + _wait.GRACE, 0), _wait.TICK)
                while not self._poll(select.POLLIN, pause):
                    pause = self._tick(wait)
            try:
                more = self._socket.recv(max(n - len(self._received), 256))
            except BlockingIOError:
                self._tick(wait)
                continue
            if not more:
                raise _disconnected(sent=True)
            self._received += more

    def _poll(self, event: int, seconds: float) -> bool:
        fd = self._socket.fileno()
        if fd < 0:  # another thread has closed it
            raise _disconnected(sent=True)
        poller = select.poll()
        poller.register(fd, event)
        return bool(poller.poll(seconds * 1000))

    def _tick(self, wait: Wait) -> float:
        return wait.tick(self._unresponsive_reason, self._ask_wait_reason, _wait.GRACE)

    def _ask_wait_reason(self) -> str:
        """Ask the agent what it is waiting for. This connection may be blocked, so use another."""
        what = _wait.current().what
        try:
            with _wait.at_most(_ASK_TIMEOUT), contextlib.closing(Connection(self._path, self._hello)) as other:
                return str(other.call("waiting", {"name": what.rpartition(" ")[2]})["reason"])
        except OSError:
            return self._unresponsive_reason

    def is_idle(self) -> bool:
        """Report whether the connection is alive and has no request in progress."""
        return self.alive and not self._abandoned and not self._reading and self not in _signals.thread.using

    def class_number(self, name: str) -> int:
        if name not in self._classes:
            self._classes[name] = self.call("class", {"name": name})["class"]
        return self._classes[name]

    def buffer_number(self, buffer: Buffer) -> int:
        """Return the agent's number for a buffer, and register it if it has none."""
        number = buffer._numbers.get(self)
        if number is None:
            ours = self.request(REGISTER, fd=buffer._fd, undo=lambda late: self.forget_buffer(late[1]))[0]
            number = buffer._numbers.setdefault(self, ours)
            if number != ours:  # another thread was faster
                self.forget_buffer(ours)
        return number

    def take_scratch(self) -> Buffer:
        try:
            return self._scratch.pop()
        except IndexError:
            return Buffer(SCRATCH_BYTES)

    def return_scratch(self, buffer: Buffer) -> None:
        """Keep a scratch buffer for reuse, unless a canceled or abandoned request may still use it."""
        if self.alive and not self._abandoned and len(self._scratch) < _MAX_IDLE_SCRATCH:
            self._scratch.append(buffer)

    def forget_buffer(self, number: int) -> None:
        """Unregister a buffer before the next request. This is safe in a finalizer."""
        self._deferred.append((UNREGISTER, b"", number))

    def forget_handle(self, number: int) -> None:
        """Close a handle before the next request. This is safe in a finalizer."""
        self.call_later("close", {"handle": number})

    def call_later(self, method: str, params: dict[str, Any]) -> None:
        """Make a call before the next request, and ignore its result. This is safe in a finalizer."""
        self._deferred.append((CALL, _encode_call(method, params), 0))

    def _run_deferred(self, wait: Wait) -> None:
        while True:
            try:
                op, body, buffer = self._deferred.popleft()
                self._finish(self._start(op, body, 0, buffer, CONCURRENT, 0, -1, wait), wait)
            except (IndexError, Disconnected):
                return

    def close(self) -> None:
        """End the connection. The agent then frees all that it held."""
        if self.alive:
            self.alive = False
            with contextlib.suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)  # wakes the thread that is reading
        self._socket.close()
        self._scratch = []

    def __del__(self) -> None:
        if hasattr(self, "_socket"):
            self._socket.close()


def _check_release(path: str, release: str) -> None:
    """Refuse an agent before release 0.6.0. A build can have any version, so one that names no release passes."""
    if re.match(r"v?0\.[1-5]\.", release):
        raise errors.VersionError(
            f"the agent at {path} runs strake {release}, and this library needs 0.6.0 or later",
            "upgrade strake on this node, and restart the agent",
        )


def _encode_call(method: str, params: dict[str, Any]) -> bytes:
    given = {key: value for key, value in params.items() if value is not None}
    try:
        body = json.dumps({"method": method, "params": given}, ensure_ascii=False, separators=(",", ":")).encode()
    except UnicodeEncodeError:
        raise errors.InvalidArgumentError(f"{method}: a name is not valid UTF-8") from None
    if len(body) > _MAX_BODY:
        raise errors.TooLargeError(f"{method}: the request has {len(body)} bytes; the limit is {_MAX_BODY}")
    return body


def _disconnected(sent: bool) -> Disconnected:
    error = Disconnected("the connection to the strake agent has ended", "check that the agent is running")
    error.sent = sent
    return error


def _drop_inherited() -> None:
    """Close a forked child's copies of the sockets, without disturbing the parent's."""
    for connection in list(_connections):
        connection.alive = False
        connection.close()


_connections: weakref.WeakSet[Connection] = weakref.WeakSet()
os.register_at_fork(after_in_child=_drop_inherited)
