"""Lets a signal handler avoid the locks of the code that it has interrupted."""

from __future__ import annotations

import _thread
import copy
import threading
from collections.abc import Callable

from . import _wait


class _Thread(threading.local):
    # The connections and cells that the thread may have locked. Only a handler or a finalizer
    # can need one of these, and it would wait forever.
    using: tuple[object, ...] = ()


thread = _Thread()


class Task:
    """Runs a function in the background, within the deadline of the current call.

    It uses a bare thread, because threading.Thread and ThreadPoolExecutor take global locks.
    """

    def __init__(self, function: Callable[..., object], *args: object) -> None:
        self._error: BaseException | None = None
        self._running = threading.Lock()
        self._running.acquire()
        work = copy.copy(_wait.current()), function, args
        if thread.using:  # another thread would not know which connections to avoid
            self._run(*work)
            return
        try:
            _thread.start_new_thread(self._run, work)
        except RuntimeError:  # the interpreter is exiting while an asynchronous save still runs
            self._run(*work)

    def _run(self, wait: _wait.Wait, function: Callable[..., object], args: tuple[object, ...]) -> None:
        try:
            with wait:
                function(*args)
        except BaseException as error:
            self._error = error
        finally:
            self._running.release()

    def wait(self) -> None:
        """Wait for the function to end, and raise its error."""
        with self._running:
            if self._error is not None:
                raise self._error
