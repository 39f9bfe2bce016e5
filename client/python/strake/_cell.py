"""A cell as seen through the agent: connecting, reconnecting and administration."""

from __future__ import annotations

import contextlib
import operator
import os
import re
import sys
import threading
import time
import warnings
import weakref
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

from . import _agent, _caller, _signals, _wait, errors
from ._connection import Connection, Disconnected
from ._values import StrPath, parse_size
from ._wait import Wait

T = TypeVar("T")
Record = dict[str, Any]

_ATTEMPTS = 5
_STALL_TIMEOUT = 10.0


class Cell:
    """A strake cell. It connects on first use, and again after a fork or an agent restart.

    address defaults to STRAKE_CELL, agent (a socket path) to STRAKE_AGENT, and job (the name
    of a reservation, and the label of the stall metric) to STRAKE_JOB, SLURM_JOB_ID or the
    program's name. STRAKE_CLASS sets the default QoS class. timeout bounds each call, in seconds,
    and is the default of the files and datasets that are opened on the cell. Without one, a call
    waits until the cell can serve it, and says why on stderr after 10 s. Methods that
    describe something return the same fields as the strake command with `-o json`.
    """

    def __init__(
        self, address: str | None = None, *, agent: StrPath | None = None, job: str | None = None,
        timeout: float | None = None,
    ) -> None:
        self.timeout = None if timeout is None else _wait.check_timeout(timeout)
        self.address = address or os.environ.get("STRAKE_CELL") or None
        self.agent = os.fspath(agent or "") or os.environ.get("STRAKE_AGENT") or None
        self.job = job or os.environ.get("STRAKE_JOB") or os.environ.get("SLURM_JOB_ID") or _program()
        self._current: Connection | None = None
        self._was_connected = False
        self._idle: list[Cell] = []  # see _on_idle_connection
        self._lock = threading.Lock()
        _cells.add(self)

    def __repr__(self) -> str:
        return f"strake.Cell({self.address!r})"

    def __reduce__(self) -> tuple[Any, ...]:
        return _shared, (self.address, self.agent, self.job, self.timeout)

    def __enter__(self) -> Cell:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def close(self) -> None:
        """Disconnect from the agent. A later request connects again."""
        if self._current is not None:
            self._current.close()
        for cell in list(self._idle):
            cell.close()

    def create_volume(
        self, name: str, size: int | str, *, qos: str | None = None, k: int | None = None, m: int | None = None,
        overcommit: bool = False, tier: str | None = None, reserve_space: bool = False,
    ) -> Record:
        """Create a volume. size is in bytes, or text such as "10GiB", and is rounded up to 4 KiB."""
        params = {"name": name, "size": _volume_size(size), "class": qos, "k": k, "m": m, "overcommit": overcommit}
        return self._change("volume.create", {**params, "tier": tier, "reserve_space": reserve_space})

    def volume(self, name: str) -> Record:
        """Describe a volume."""
        return self._query("volume.show", {"name": name})

    def volumes(self, tenant: str | None = None) -> list[Record]:
        """List the volumes of a tenant, or of all."""
        return self._query("volume.list", {"tenant": tenant})["volumes"] or []

    def resize_volume(self, name: str, size: int | str, *, shrink: bool = False, overcommit: bool = False) -> Record:
        """Change a volume's size. A smaller size loses data, and needs shrink."""
        params = {"name": name, "size": _volume_size(size), "shrink": shrink, "overcommit": overcommit}
        return self._change("volume.resize", params)

    def clone_volume(self, snapshot: str, name: str) -> Record:
        """Create a writable volume from `volume@snapshot` without copying data."""
        return self._change("volume.clone", {"snapshot": snapshot, "name": name})

    def remove_volume(self, name: str, *, now: bool = False) -> None:
        """Remove a volume. Unless now is set, `strake volume undelete` can restore it until it is purged."""
        self._change("volume.remove", {"name": name, "now": now})

    def create_snapshots(self, *names: str) -> list[Record]:
        """Take snapshots, each named `volume@name`: all or none."""
        return list(self._change("snapshot.create", {"names": names})["snapshots"])

    def create_tags(self, *names: str) -> list[Record]:
        """Create tags, which are snapshots that have a content digest and can be held."""
        return list(self._change("snapshot.create", {"names": names, "tag": True})["snapshots"])

    def snapshot(self, name: str) -> Record:
        """Describe a snapshot or a tag."""
        return self._query("snapshot.show", {"name": name})

    def snapshots(self, volume: str, *, tags: bool = False) -> list[Record]:
        """List a volume's snapshots and tags, or only its tags, oldest first."""
        return self._query("snapshot.list", {"volume": volume, "tags": tags})["snapshots"] or []

    def remove_snapshot(self, name: str) -> None:
        """Remove a snapshot or a tag. If it is being read, warn: its readers cannot open it again."""
        with self._bounded("snapshot.remove", {"name": name}):
            being_read = self.snapshot(name).get("open")
            self._change("snapshot.remove", {"name": name})
        if being_read:
            warnings.warn(f"removed {name}, which is being read: readers keep working, but new ones fail", stacklevel=2)

    def hold_tag(self, name: str, by: str) -> Record:
        """Keep a tag from being removed until the same holder releases it."""
        return self._query("tag.hold", {"name": name, "by": by})

    def release_tag(self, name: str, by: str) -> Record:
        """Release a hold."""
        return self._query("tag.release", {"name": name, "by": by})

    def checkpoints(self, run: str | None = None) -> list[Record]:
        """List the checkpoints of a run, or of all runs, oldest first. One that is unreadable has a "problem"."""
        with self._on_idle_connection() as cell:
            return list(cell._query("checkpoint.list", {"name": run})["checkpoints"])

    def remove_checkpoint(self, run: str, step: int, *, now: bool = False) -> None:
        """Remove a checkpoint. Unless now is set, one that another job saved can be undeleted for a time."""
        with self._on_idle_connection() as cell:
            params = {"name": run, "step": operator.index(step), "caller": self._identity(), "now": now}
            _caller.warn(cell._change("checkpoint.remove", params))

    def hold_checkpoint(self, run: str, step: int) -> None:
        """Keep a checkpoint from being freed, replaced or removed until it is released."""
        with self._on_idle_connection() as cell:
            cell._query("checkpoint.hold", {"name": run, "step": operator.index(step)})

    def release_checkpoint(self, run: str, step: int) -> None:
        """Release the hold on a checkpoint."""
        with self._on_idle_connection() as cell:
            cell._query("checkpoint.release", {"name": run, "step": operator.index(step)})

    def report_stall(self, seconds: float) -> None:
        """Add to the time that this job has waited for data. A failure is only a warning."""
        try:
            with Wait(min(self.timeout or _STALL_TIMEOUT, _STALL_TIMEOUT), "report stall time"):
                self._change("stall", {"seconds": seconds})
        except (errors.UnavailableError, errors.DeadlineError) as error:
            warnings.warn(f"cannot report stall time: {error}")

    def _id(self) -> str:
        """Return the cell's ID, which unlike its address has only one spelling."""
        return str(self._retry(lambda connection: connection.welcome["cell_id"]))

    def _query(self, method: str, params: Record) -> Record:
        with self._bounded(method, params):
            return self._retry(lambda connection: connection.call(method, params))

    def _change(self, method: str, params: Record) -> Record:
        with self._bounded(method, params):
            return self._retry(lambda connection: connection.call(method, params), idempotent=False)

    def _bounded(self, method: str, params: Record) -> Wait:
        return Wait(self.timeout, f"{method} {params.get('name') or ''}".rstrip(), self)

    def _retry(self, run: Callable[[Connection], T], idempotent: bool = True) -> T:
        """Call run, and retry it on a new connection if the agent disconnects."""
        if self in _signals.thread.using or self._current in _signals.thread.using:
            with self._on_idle_connection() as cell:
                return cell._retry(run, idempotent)
        for _ in range(_ATTEMPTS - 1):
            connection = self._connection()
            try:
                return run(connection)
            except Disconnected as error:
                if error.sent and not idempotent:
                    raise
        return run(self._connection())

    def _connection(self) -> Connection:
        connection = self._current
        if connection is not None and connection.alive:
            return connection
        using = _signals.thread.using
        try:
            _signals.thread.using = *using, self
            return self._reconnect()
        finally:
            _signals.thread.using = using

    def _reconnect(self) -> Connection:
        wait, lock = _wait.current(), self._lock
        wait.acquire(lock, "another thread is connecting to the agent")
        try:
            if self._current is None or not self._current.alive:
                self._current = self._dial(wait)
                self._was_connected = True
            return self._current
        finally:
            lock.release()

    def _dial(self, wait: Wait) -> Connection:
        """Connect to an agent. A first connection is retried only under a timeout: the address may be wrong."""
        hello = {"cell": self.address, "job": self.job, "class": os.environ.get("STRAKE_CLASS") or None}
        delay = 0.01
        while True:
            try:
                return _agent.dial(self.agent, hello)
            except errors.UnavailableError as error:
                if not self._was_connected and (wait.timeout is None or isinstance(error, _agent.NoBinary)):
                    raise
                reason = error.message
            time.sleep(min(delay, wait.tick(reason)))
            wait.tick(reason)
            delay = min(2 * delay, 0.5)

    def _separate(self, timeout: float | None = None) -> Cell:
        """Return the same cell with a connection of its own, which nothing else can interrupt."""
        cell = Cell(self.address, agent=self.agent, job=self.job, timeout=self.timeout if timeout is None else timeout)
        cell._was_connected = self._was_connected
        return cell

    @contextlib.contextmanager
    def _on_idle_connection(self) -> Iterator[Cell]:
        """Yield a copy of this cell that has an idle connection.

        Nothing else uses that connection, not even code that a signal has interrupted.
        """
        try:
            cell = self._idle.pop()
        except IndexError:
            cell = self._separate()
        try:
            yield cell
        finally:
            self._was_connected |= cell._was_connected
            self._idle.append(cell)

    def _identity(self, call: _caller.Call | None = None) -> Record:
        """Identify the job and process that save or remove a checkpoint.

        The program's name is not used as the job, because unrelated jobs run the same program.
        """
        process, number = call or _caller.next_call()
        return {"job": "" if self.job == _program() else self.job, "process": process, "call": number}


_cells: weakref.WeakSet[Cell] = weakref.WeakSet()
_by_settings: dict[tuple[object, ...], Cell] = {}
_default: Cell | None = None


def _program() -> str:
    name = os.path.basename(sys.argv[0]) if sys.argv else ""
    return name if name[:1].isalnum() and name.isprintable() else "python"


def _reset_locks() -> None:
    for cell in list(_cells):
        cell._lock = threading.Lock()


os.register_at_fork(after_in_child=_reset_locks)


def _shared(
    address: str | None = None, agent: StrPath | None = None, job: str | None = None, timeout: float | None = None,
) -> Cell:
    cell = Cell(address, agent=agent, job=job, timeout=timeout)
    return _by_settings.setdefault((cell.address, cell.agent, cell.job, cell.timeout), cell)


def connect(
    address: str | None = None, *, agent: StrPath | None = None, job: str | None = None, timeout: float | None = None,
) -> Cell:
    """Connect to a cell, and make it the default for the rest of the package. See Cell for the arguments."""
    global _default
    cell = _shared(address, agent, job, timeout)
    with cell._bounded("connect", {"name": cell.address}):
        cell._retry(lambda connection: None)
    _default = cell
    return cell


def resolve(url: StrPath, cell: Cell | str | None) -> tuple[Cell, str, str]:
    """Split `[strake://][cell/][tenant/]volume[@snapshot[/path]]` into a cell, a name and a path."""
    if not isinstance(cell, Cell):
        default = _default or _shared()
        cell = _shared(cell, default.agent, default.job, default.timeout) if cell else default
    url = os.fspath(url)
    if url.startswith("strakefs:/"):
        raise errors.InvalidArgumentError(
            f"{url!r} is in a file system, and this call takes a volume or a dataset",
            "open it with fsspec, or make a dataset of it with `strake dataset import`",
        )
    if re.match(r"(\.\.?|~)?/[^@]", url):
        raise errors.InvalidArgumentError(
            f"{url!r} is a local path, and this call takes a name in the cell",
            "write NAME@TAG, or make a dataset of the files with `strake dataset import`",
        )
    before, at, after = re.sub("^strake://?", "", url).partition("@")  # pathlib drops one of the slashes
    snapshot, _, path = after.partition("/")
    parts = before.split("/")
    # NAME:TAG differs from HOST:PORT in that nothing follows it, or in that the tag is not a number.
    if not at and (colon := re.search(r"(?:^|/)[\w.-]+(:)(?:[\w.-]+$|(?!\d+/)[\w.-]+/)", before)):
        meant = f"{before[:colon.start(1)]}@{before[colon.end(1):]}"
        raise errors.InvalidArgumentError(f"{url!r} has a colon in its name", f"write NAME@TAG, as in {meant}")
    if len(parts) > 1 and ":" in parts[0]:
        cell = _shared(parts.pop(0), cell.agent, cell.job, cell.timeout)
    elif len(parts) == 3 and cell.address and cell.address.startswith("etcd://"):
        cell = _shared(f"etcd://{cell.address.split('/')[2]}/{parts.pop(0)}", cell.agent, cell.job, cell.timeout)
    if len(parts) > 2:
        raise errors.InvalidArgumentError(
            f"{url!r} is not the name of a volume or a file",
            "write [HOST:PORT/][tenant/]volume[@snapshot]; a path in a dataset follows the @snapshot",
        )
    return cell, "/".join(parts) + at + snapshot, path.strip("/")


def whole_call(what: str, cell: Cell | str | None, timeout: float | None = None) -> Wait:
    """Return the Wait for a call that consists of other calls. timeout defaults to the cell's."""
    return Wait(resolve("", cell)[0].timeout if timeout is None else timeout, what)


def _volume_size(size: int | str) -> int:
    return -(-parse_size(size) // 4096) * 4096
