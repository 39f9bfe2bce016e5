"""The exceptions of strake. Most also derive from the built-in exception that fits."""

import errno
import io
import json
from typing import Any


class Error(OSError):
    """A failed operation.

    kind is the category that the command line prints, such as "not-found". hint says what
    to do about it, and may be empty.
    """

    kind = "internal"
    _errno = errno.EIO

    def __init__(self, message: str, hint: str = "") -> None:
        super().__init__(message)
        self.errno = self._errno
        self.message = message
        self.hint = hint

    def __str__(self) -> str:
        return f"{self.message}\nhint: {self.hint}" if self.hint else self.message

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.message, self.hint), self.__dict__


class InvalidArgumentError(Error, ValueError):
    """The request is invalid."""
    kind, _errno = "invalid-argument", errno.EINVAL


class NotFoundError(Error, FileNotFoundError):
    """The volume, tag, file or checkpoint does not exist."""
    kind, _errno = "not-found", errno.ENOENT


class ExistsError(Error, FileExistsError):
    """The name is in use."""
    kind, _errno = "already-exists", errno.EEXIST


class LeaseHeldError(Error):
    """Another client is writing the volume."""
    kind, _errno = "lease-held", errno.EBUSY


class LeaseLostError(Error):
    """The file can no longer write. Writes since the last flush may be lost."""
    kind = "lease-lost"


class UnavailableError(Error):
    """The agent or a server is unreachable or overloaded. A later attempt may succeed."""
    kind = "unavailable"


class NoSpaceError(Error):
    """The cell is full."""
    kind, _errno = "no-space", errno.ENOSPC


class CorruptError(Error):
    """The stored data is damaged."""
    kind = "corrupt"


class DeadlineError(Error, TimeoutError):
    """The request timed out."""
    kind, _errno = "deadline", errno.ETIMEDOUT


class PermissionDeniedError(Error, PermissionError):
    """The caller is not allowed to do this."""
    kind, _errno = "permission-denied", errno.EACCES


class ConflictError(Error):
    """The request conflicts with the current state."""
    kind = "conflict"


class ReadOnlyError(Error, io.UnsupportedOperation):
    """The file or snapshot is read-only."""
    kind, _errno = "read-only", errno.EROFS


class VersionError(Error):
    """The agent or the stored data has an unsupported version."""
    kind = "version"


class TooLargeError(Error):
    """The request exceeds a limit."""
    kind, _errno = "too-large", errno.EFBIG


class WrongCellError(Error):
    """The agent serves another cell."""
    kind = "wrong-cell"


class ClosedError(Error, ValueError):
    """The file, dataset or buffer is closed."""
    kind, _errno = "closed", errno.EBADF


class BusyError(Error):
    """The object is in use."""
    kind, _errno = "busy", errno.EBUSY


class OutOfRangeError(Error, IndexError):
    """The range or sample lies past the end."""
    kind, _errno = "out-of-range", errno.EINVAL


_BY_KIND: dict[str, type[Error]] = {
    **{cls.kind: cls for cls in Error.__subclasses__()},
    "stale-epoch": LeaseLostError,
    "overloaded": UnavailableError,
    "frozen": UnavailableError,
    "undecided": UnavailableError,
    "unauthenticated": PermissionDeniedError,
}


class _IsADirectory(InvalidArgumentError, IsADirectoryError):
    pass


class _NotADirectory(InvalidArgumentError, NotADirectoryError):
    pass


def _refusal(number: int, message: str, hint: str = "", otherwise: type[Error] = Error) -> Error:
    """Return the exception for a file system error with the given errno."""
    special: dict[int, type[Error]] = {errno.EISDIR: _IsADirectory, errno.ENOTDIR: _NotADirectory}
    error = special.get(number, otherwise)(message, hint)
    error.errno = number
    return error


def _decode(text: bytes) -> Error:
    """Return the exception for an error that the agent or the strake command sent as JSON."""
    try:
        fields = json.loads(text)
        fields = fields.get("error", fields)
        cls = _BY_KIND.get(fields["kind"], Error)
        error = _refusal(fields.get("errno", cls._errno), fields["message"], fields.get("hint", ""), cls)
    except (ValueError, KeyError, TypeError, AttributeError):
        return Error(text.decode(errors="replace").strip())
    error.kind = fields["kind"]
    return error
