"""One connection to an agent. docs/agent-protocol.md specifies the messages."""

from __future__ import annotations

import array
import collections
import contextlib
import itertools
import json
import os
import socket
import struct
import threading
import weakref
from typing import Any

from . import errors
from ._buffer import Buffer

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
_HELLO_TIMEOUT = 30.0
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
    and hands the other threads theirs.
    """

    def __init__(self, path: str, hello: dict[str, Any]) -> None:
        self.alive = True
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        _connections.add(self)
        self._ids = itertools.count()
        self._send_lock = threading.Lock()
        self._lock = threading.Lock()
        self._changed = threading.Condition(self._lock)
        self._reading = False  # guarded by _lock, like the next two
        self._waiters = 0
        self._replies: dict[int, Reply] = {}
        self._received = b""  # belongs to the thread that is reading
        self._classes = {"inference": 1, "training": 2, "checkpoint": 3, "background": 4}
        self._scratch: list[Buffer] = []
        # Finalizers can run in the middle of a request, so they only queue theirs here.
        self._deferred: collections.deque[tuple[int, bytes, int]] = collections.deque()
        try:
            self._socket.settimeout(_HELLO_TIMEOUT)
            self._socket.connect(path)
            self.welcome = self.call("hello", {"version": VERSION, **hello})
            self._socket.settimeout(None)
        except BaseException:
            self.close()
            raise

    def call(self, method: str, params: dict[str, Any]) -> dict[str, Any]:
        result: dict[str, Any] = json.loads(self.request(CALL, _encode_call(method, params))[1])
        return result

    def request(
        self, op: int, body: bytes = b"", handle: int = 0, buffer: int = 0, flags: int = CONCURRENT,
        qos: int = 0, timeout_ms: int = 0, fd: int = -1,
    ) -> tuple[int, bytes]:
        """Send a request, and return the value and the body of its reply."""
        if self._deferred:
            self._run_deferred()
        status, value, reply = self._exchange(op, body, handle, buffer, flags, qos, timeout_ms, fd)
        if status == _CANCELED:  # the agent is shutting down
            self.close()
            raise _disconnected(sent=True)
        if status:
            raise errors._decode(reply)
        return value, reply

    def _exchange(
        self, op: int, body: bytes, handle: int, buffer: int, flags: int, qos: int, timeout_ms: int, fd: int,
    ) -> Reply:
        if not self.alive:
            raise _disconnected(sent=False)
        number = next(self._ids) & 0xFFFFFFFF
        message = _REQUEST.pack(len(body), number, op, flags, handle, buffer, qos, timeout_ms, 0) + body
        sent = False
        try:
            with self._send_lock:
                if fd >= 0:
                    rights = [(socket.SOL_SOCKET, socket.SCM_RIGHTS, array.array("i", [fd]))]
                    message = message[self._socket.sendmsg([message], rights, socket.MSG_NOSIGNAL):]
                if message:
                    self._socket.sendall(message, socket.MSG_NOSIGNAL)
            sent = True
            return self._wait(number)
        except BaseException as error:
            # After an interruption such as KeyboardInterrupt the stream may be out of step.
            # Closing it also cancels the request.
            ended = isinstance(error, OSError) and (error.errno is not None or not self.alive)
            self.close()
            if ended:
                raise _disconnected(sent) from None
            raise

    def _wait(self, number: int) -> Reply:
        with self._lock:
            while self._reading and number not in self._replies:
                self._waiters += 1
                try:
                    self._changed.wait()
                finally:
                    self._waiters -= 1
            if number in self._replies:
                return self._replies.pop(number)
            self._reading = True
        try:
            while True:
                length, answered, status, _, value = _REPLY.unpack(self._receive(_REPLY.size))
                reply = status, value, self._receive(length) if length else b""
                if answered == number:
                    return reply
                with self._lock:
                    self._replies[answered] = reply
                    self._changed.notify_all()
        except BaseException:
            self.close()  # before another thread reads on
            raise
        finally:
            with self._lock:
                self._reading = False
                if self._waiters:
                    self._changed.notify_all()

    def _receive(self, n: int) -> bytes:
        data = self._received
        while len(data) < n:
            more = self._socket.recv(max(n - len(data), 256))
            if not more:
                raise _disconnected(sent=True)
            data += more
        self._received = data[n:]
        return data[:n]

    def class_number(self, name: str) -> int:
        if name not in self._classes:
            self._classes[name] = self.call("class", {"name": name})["class"]
        return self._classes[name]

    def buffer_number(self, buffer: Buffer) -> int:
        """Return the agent's number for a buffer, and register it if it has none."""
        number = buffer._numbers.get(self)
        if number is None:
            ours = self.request(REGISTER, fd=buffer._fd)[0]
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
        """Keep a scratch buffer for reuse, unless a canceled request may still write to it."""
        if self.alive and len(self._scratch) < _MAX_IDLE_SCRATCH:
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

    def _run_deferred(self) -> None:
        while True:
            try:
                op, body, buffer = self._deferred.popleft()
                self._exchange(op, body, 0, buffer, CONCURRENT, 0, 0, -1)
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
