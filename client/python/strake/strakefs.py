"""The fsspec file system for `strakefs://NAME[@SNAPSHOT]/PATH`: shared, writable files."""

from __future__ import annotations

import contextlib
import datetime
import errno
import glob
import io
import re
import shutil
import stat
import uuid
import warnings
from collections.abc import Iterator
from typing import Any

import fsspec

from . import _shared_path, errors
from ._cell import Cell, Record, resolve, whole_call
from ._file import File
from ._frameworks import dcp
from ._fsspec_file import BufferedFile
from ._shared_file import FileHandle, writable_file

__all__ = ["SharedFileSystem"]

# fsspec treats every error, even an outage, as a path that does not exist.
_ABSENT = errors.NotFoundError, NotADirectoryError
# A link that leaves the file system, or that forms a loop, is treated like a dangling link.
_BROKEN_LINK_ERRNOS = errno.EXDEV, errno.ELOOP
_COPY_BYTES = 16 << 20


class SharedFileSystem(fsspec.AbstractFileSystem):  # type: ignore[misc]
    """Paths begin with the name of a file system. The agent does the I/O, with the rights of this process's user.

    cell, qos and timeout are as for strake.open. tenant defaults to STRAKE_TENANT, or else to the agent's.
    With auto_mkdir, a new file gets the directories that it needs.
    """

    protocol = "strakefs"

    def __init__(
        self, cell: Cell | str | None = None, tenant: str | None = None, qos: str | None = None,
        timeout: float | None = None, auto_mkdir: bool = True, **options: Any,
    ) -> None:
        super().__init__(**options)
        self._cell, self._tenant, self._qos, self._timeout = cell, tenant, qos, timeout
        self.auto_mkdir = auto_mkdir

    @staticmethod
    def _get_kwargs_from_urls(path: str) -> Record:
        dcp.install()  # torch.distributed.checkpoint may be asking about a checkpoint_id
        return {}

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        if isinstance(path, list):
            return [cls._strip_protocol(p) for p in path]
        return _shared_path.strip_protocol(fsspec.utils.stringify_path(path))

    def _tenant_name(self) -> str | None:
        return self._tenant or _shared_path.default_tenant()

    def _params(self, path: str) -> Record:
        return _shared_path.params(self._strip_protocol(path), self._tenant_name(), self._qos)

    def _call(self, method: str, path: str, changes: bool = False, **params: Any) -> Record:
        cell = resolve("", self._cell)[0]
        with whole_call(f"{method} {path}", cell, self._timeout):
            return (cell._change if changes else cell._query)(method, {**self._params(path), **params})

    def info(self, path: str, **options: Any) -> Record:
        path = self._strip_protocol(path)
        if not path:
            return {"name": "", "type": "directory", "size": 0}
        return _describe(path, self._call("fs.stat", path, follow=True))

    def _type(self, path: str) -> str | None:
        try:
            return str(self.info(path)["type"])
        except _ABSENT:
            return None
        except errors.Error as error:
            if error.errno in _BROKEN_LINK_ERRNOS:
                return None
            raise

    def exists(self, path: str, **options: Any) -> bool:
        return self._type(path) is not None

    def isdir(self, path: str) -> bool:
        return self._type(path) == "directory"

    def isfile(self, path: str) -> bool:
        return self._type(path) == "file"

    def modified(self, path: str) -> datetime.datetime:
        return datetime.datetime.fromtimestamp(self.info(path)["mtime"], datetime.timezone.utc)

    def created(self, path: str) -> datetime.datetime:
        """Return the time of the last change of any kind, as fsspec does for local files."""
        return datetime.datetime.fromtimestamp(self.info(path)["created"], datetime.timezone.utc)

    def _entries(self, path: str) -> Iterator[tuple[str, Record]]:
        for name, entry in _shared_path.entries(lambda after: self._call("fs.readdir", path, after=after)):
            yield f"{path}/{name}", entry

    def ls(self, path: str, detail: bool = True, **options: Any) -> list[Any]:
        """A link to a file is listed as that file. Other links have the type "other", so no walk follows it."""
        path = self._strip_protocol(path)
        if not path:
            cell = resolve("", self._cell)[0]
            with whole_call("fs.list", cell, self._timeout):
                found = cell._query("fs.list", {"tenant": self._tenant_name()})["file_systems"] or []
            own = [f["name"] for f in found if self._tenant_name() or "/" not in f["name"]]
            listing = [{"name": name.rpartition("/")[2], "type": "directory", "size": 0} for name in own]
        else:
            try:
                listing = [self._listed(name, entry) for name, entry in self._entries(path)]
            except NotADirectoryError:
                listing = [self.info(path)]
        return listing if detail else [entry["name"] for entry in listing]

    def _listed(self, path: str, entry: Record) -> Record:
        if stat.S_ISLNK(entry["mode"]):
            with contextlib.suppress(*_ABSENT, errors.InvalidArgumentError, errors.PermissionDeniedError):
                if (target := self.info(path))["type"] == "file":
                    return {**target, "islink": True}
        return _describe(path, entry)

    def walk(
        self, path: str, maxdepth: int | None = None, topdown: bool = True, on_error: Any = None, **options: Any,
    ) -> Iterator[Any]:
        """By default, only a directory that does not exist is omitted. Any other error is raised.

        This does not use the walk of fsspec, whose older releases omit a directory after any error.
        """
        if maxdepth is not None and maxdepth < 1:
            raise ValueError("maxdepth must be at least 1")
        path = self._strip_protocol(path)
        try:
            listing = self.ls(path)
        except OSError as error:
            if on_error == "raise" or on_error is None and not isinstance(error, _ABSENT):
                raise
            if callable(on_error):
                on_error(error)
            return
        # A path that is a file lists itself, which fsspec expects under the empty name.
        by_name = {entry["name"][len(path):].lstrip("/"): entry for entry in listing}
        directories = {name: entry for name, entry in by_name.items() if name and entry["type"] == "directory"}
        files = {name: entry for name, entry in by_name.items() if name not in directories}
        level = (path, directories, files) if options.get("detail") else (path, list(directories), list(files))
        if topdown:
            yield level
        if maxdepth != 1:
            for name in level[1]:  # the caller may have removed some
                yield from self.walk(directories[name]["name"], maxdepth and maxdepth - 1, topdown, on_error, **options)
        if not topdown:
            yield level

    def expand_path(self, path: Any, recursive: bool = False, *args: Any, **options: Any) -> list[str]:
        """A recursive get, copy or cat leaves out the links that do not lead to a file, and warns of each.

        It fails if one leads to a directory that it would not read.
        """
        paths: list[str] = super().expand_path(path, recursive, *args, **options)
        links = self._links_among(paths) if recursive else []
        linked = {self.info(link)["ino"]: link for link in links if self.isdir(link)}
        parents = {path.rpartition("/")[0] for path in paths} & set(paths) if linked else set()
        for inode in linked.keys() - {self.info(parent)["ino"] for parent in parents}:
            if self.ls(f"{linked[inode]}/"):
                raise errors.InvalidArgumentError(
                    f"{linked[inode]} is a link to a directory whose files would be left out",
                    "name the other paths and that directory separately, or copy through a mount with `cp -rL`",
                )
        for link in links:
            warnings.warn(f"leaving out {link}: strakefs copies only links that lead to a file", stacklevel=2)
        return sorted(set(paths) - set(links))

    def _links_among(self, paths: list[str]) -> list[str]:
        """Return the paths that are links and do not lead to a file.

        Only paths whose directory is also in the list are considered.
        """
        listed = set(paths)
        directories = sorted(listed & {path.rpartition("/")[0] for path in paths})
        entries = (entry for directory in directories for entry in self.ls(directory))
        return [entry["name"] for entry in entries if entry["type"] == "other" and entry["name"] in listed]

    def mkdir(self, path: str, create_parents: bool = True, **options: Any) -> None:
        try:
            self._call("fs.mkdir", path, changes=True, **_new_mode(0o777))
        except errors.NotFoundError:
            if not create_parents or not self._parent(path):
                raise
            self.makedirs(self._parent(path), exist_ok=True)
            self.mkdir(path, create_parents=False)

    def makedirs(self, path: str, exist_ok: bool = False) -> None:
        if exist_ok and self.isdir(path):
            return
        try:
            self.mkdir(path)
        except errors.ExistsError:
            if not exist_ok or not self.isdir(path):
                raise

    def rmdir(self, path: str) -> None:
        if not stat.S_ISDIR(self._call("fs.stat", path)["mode"]):
            raise errors._refusal(errno.ENOTDIR, f"remove {path}: not a directory")
        self._remove(path)

    def _rm(self, path: str) -> None:
        self._remove(path)

    def _remove(self, path: str) -> None:
        if "/" not in self._strip_protocol(path):
            raise errors.InvalidArgumentError(f"{path} is a whole file system", "remove it with `strake fs rm`")
        self._call("fs.remove", path, changes=True)

    def rm(self, path: Any, recursive: bool = False, maxdepth: int | None = None) -> None:
        """Remove paths or the matches of patterns. This never follows a link."""
        for given in path if isinstance(path, (list, tuple)) else [path]:
            given = self._strip_protocol(given)
            for one in reversed(self.glob(given)) if self._is_pattern(given) else [given]:
                is_dir = stat.S_ISDIR(self._call("fs.stat", one)["mode"])
                if is_dir and not recursive:
                    raise errors._refusal(errno.EISDIR, f"remove {one}: is a directory", "pass recursive=True")
                if is_dir and "/" in one:
                    self._empty(one, maxdepth)
                self._remove(one)

    def _is_pattern(self, path: str) -> bool:
        """A name such as epoch=1[best].ckpt is taken literally if that file exists."""
        return glob.has_magic(path) and not self.exists(path)

    def _empty(self, directory: str, depth: int | None) -> None:
        for path, entry in list(self._entries(directory)):
            with contextlib.suppress(errors.NotFoundError):  # another rank may remove the same tree
                if stat.S_ISDIR(entry["mode"]) and depth != 1:
                    self._empty(path, depth and depth - 1)
                self._remove(path)

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, **options: Any) -> None:
        """Within a file system this is an atomic rename, unless it crosses the border of a directory's quota.

        As with mv, a directory as path2 receives path1.
        """
        source, target = self._strip_protocol(path1), self._strip_protocol(path2)
        if source == target:
            return
        plain = isinstance(source, str) and isinstance(target, str) and not maxdepth and not self._is_pattern(source)
        if not plain or source.partition("/")[0] != target.partition("/")[0]:
            self._move_by_copying(path1, path2, recursive or plain and self.isdir(source), maxdepth)
            return
        if str(path2).endswith("/") or self.isdir(target):
            target += "/" + source.rpartition("/")[2]
        if self.auto_mkdir and self.exists(source):
            self.makedirs(self._parent(target), exist_ok=True)
        try:
            self._rename(source, target)
        except errors.Error as error:
            if error.errno != errno.EXDEV:
                raise
            self._move_by_copying(path1, path2, self.isdir(source), None)

    def _move_by_copying(self, path1: Any, path2: Any, recursive: bool, maxdepth: int | None) -> None:
        if recursive:
            self._refuse_to_lose_links(self._strip_protocol(path1), maxdepth)
        self.copy(path1, path2, recursive=recursive, maxdepth=maxdepth, keep_mode=True)
        self.rm(path1, recursive=recursive)

    def _refuse_to_lose_links(self, sources: Any, maxdepth: int | None) -> None:
        """A move by copying would remove the links that a copy leaves out."""
        for given in sources if isinstance(sources, list) else [sources]:
            for source in self.glob(given) if self._is_pattern(given) else [given]:
                for path, entry in self.find(source, maxdepth, detail=True).items():
                    if entry.get("type") == "other":
                        raise errors.InvalidArgumentError(
                            f"move {path}: it is a link that would be lost", "move the tree through a mount")

    def _rename(self, source: str, target: str) -> None:
        self._call("fs.rename", source, changes=True, to=self._params(target)["path"])

    def cp_file(self, path1: str, path2: str, keep_mode: bool = False, **options: Any) -> None:
        info = self.info(path1)
        if info["type"] == "directory":
            if keep_mode and not self.exists(path2):
                self.makedirs(self._parent(path2), exist_ok=True)
                self._call("fs.mkdir", path2, changes=True, mode=self._mode_for_copy(path1) | stat.S_IRWXU)
            self.makedirs(path2, exist_ok=True)
            return
        same_fs = self._params(path1)["name"] == self._params(path2)["name"]
        if same_fs and self.exists(path2) and self.info(path2)["ino"] == info["ino"]:
            raise shutil.SameFileError(f"{path1} and {path2} are the same file")
        exact_mode = self._mode_for_copy(path1) if keep_mode else None
        with self.open(path1, "rb") as source:
            if keep_mode and self.isfile(path2):  # If it were overwritten in place, it would keep its own mode.
                self._remove(path2)
            with self.open(path2, "wb", exact_mode=exact_mode) as target:
                shutil.copyfileobj(source, target, _COPY_BYTES)

    def _mode_for_copy(self, path: str) -> int:
        """A copy has no ACL. The group's bits of a file that has one are its mask, which the group must not get."""
        entry = self._call("fs.stat", path, follow=True)
        return int(entry["mode"]) & (0o707 if entry.get("has_acl") else 0o777)

    def pipe_file(self, path: str, value: bytes, mode: str = "overwrite", **options: Any) -> None:
        with self.open(path, "xb" if mode == "create" else "wb", **options) as file:
            file.write(value)

    def _open(
        self, path: str, mode: str = "rb", block_size: int | None = None, autocommit: bool = True,
        cache_type: str | None = None, cache_options: Record | None = None, exact_mode: int | None = None,
        **options: Any,
    ) -> io.IOBase:
        access = mode.replace("b", "")
        if not re.fullmatch(r"[rwxa]\+?", access):
            raise errors.InvalidArgumentError(f"open {path}: mode {mode!r} is not valid")
        if access == "r":
            handle = self._handle(path, access)
            file = File(handle, path, 0, handle.info["size"])
            return BufferedFile(self, path, file, block_size, cache_type, cache_options)
        temporary = None
        if not autocommit:
            if access[0] != "w":
                raise errors.InvalidArgumentError(f"open {path}: a transaction only replaces files", 'use mode "wb"')
            temporary = f"{self._parent(path)}/.strake-{uuid.uuid4().hex}"
        try:
            handle = self._handle(temporary or path, access, exact_mode)
        except errors.NotFoundError:
            if access == "r+" or not self.auto_mkdir or not self._parent(path):
                raise
            self.makedirs(self._parent(path), exist_ok=True)
            handle = self._handle(temporary or path, access, exact_mode)
        return writable_file(self, path, handle, access, temporary)

    def _handle(self, path: str, access: str, exact_mode: int | None = None) -> FileHandle:
        params = {**self._params(path), "access": access}
        if access[0] != "r":
            params |= _new_mode(0o666) if exact_mode is None else {"mode": exact_mode}
        cell = resolve("", self._cell)[0]
        handle = FileHandle(cell, params, method="fs.open", exclusive=access != "r", timeout=self._timeout)
        handle.name = path
        return handle


def _new_mode(wanted: int) -> dict[str, Any]:
    """Return the parameters for the mode of a new file. Where a default ACL applies, the umask does not."""
    umask = _umask()
    return {"mode": wanted & ~umask, "umask": wanted & umask}


def _umask() -> int:
    """Return the umask. os.umask cannot read it without changing it for all threads."""
    with contextlib.suppress(OSError), open("/proc/self/status", "rb") as status:
        if match := re.search(rb"^Umask:\s*([0-7]+)", status.read(), re.MULTILINE):
            return int(match[1], 8)
    return 0o022


def _describe(name: str, entry: Record) -> Record:
    mode = entry["mode"]
    kind = "directory" if stat.S_ISDIR(mode) else "file" if stat.S_ISREG(mode) else "other"
    return {
        "name": name, "type": kind, "size": entry["size"], "mode": mode, "uid": entry["uid"], "gid": entry["gid"],
        "mtime": entry["mtime_ns"] / 1e9, "created": entry["ctime_ns"] / 1e9, "ino": entry["inode"],
        "version": entry["version"], "islink": stat.S_ISLNK(mode),
    }


# An installed package is found by its entry point. This covers a package that is on sys.path but
# not installed.
fsspec.register_implementation("strakefs", SharedFileSystem, clobber=True)
