"""Warnings, and helpers that inspect errors and the call stack."""

from __future__ import annotations

import sys
import warnings
from collections.abc import Iterator
from types import FrameType

from . import errors


def callers() -> Iterator[tuple[str, FrameType]]:
    """Yield the module's name and the frame of each running function, innermost first."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None:
        yield frame.f_globals.get("__name__") or "", frame
        frame = frame.f_back


def warn(message: str) -> None:
    """Warn, and name the line that called the package."""
    outside = (level for level, (module, _) in enumerate(list(callers()), 1) if module.partition(".")[0] != "strake")
    warnings.warn(message, stacklevel=next(outside, 1))


def is_unknown_method(error: errors.Error) -> bool:
    """Return whether a call failed because the agent is from an earlier release."""
    return "unknown method" in error.message
