"""The manual's recipe for moving a tree in with rsync, as it is printed."""

import contextlib
import ctypes
import hashlib
import os
import re
import shutil
import stat
import struct
from collections import Counter
from pathlib import Path

import pytest

from conftest import CHECKOUT, DATA, write_files
from local_cell import BINARY
from terminal import Terminal

MANUAL = (CHECKOUT / "docs/guides/rsync.md").read_text()
STEPS = re.findall(r"```sh\n(.*?)```", MANUAL, re.DOTALL)
MNT_DETACH = 2
# In a user namespace, root can neither give files away nor make devices.
REAL_ROOT = Path("/proc/self/uid_map").read_text().split() == ["0", "0", "4294967295"]
NAMES = [
    "with space", "new\nline", "tab\tbed", "back\\slash", "--delete", "#comment", ";comment", "host:path", "*?[a]",
    "'quotes\"", "$(false)", " ", "ünï cöde", os.fsdecode(b"latin-1 \xe9"), "n" * 255, ".hidden", "Case", "case"]


def add_files(top):
    files = {f"names/{name}": name.encode(errors="replace") for name in NAMES}
    files |= {f"directories/{name}/file": b"x" for name in NAMES}
    files |= {f"many/{number}": DATA[number:number * 200] for number in range(30)}
    files |= dict.fromkeys(["setuid", "unreadable", "read-only/file", "old", "future", "acl", "labelled"], b"content")
    files |= dict.fromkeys(["edited", "removed/file", "becomes a directory", "renamed/file", "linked"], b"before")
    files |= {"empty": b"", "large": 3 * DATA, "deep/" * 60 + "file": b"deep"}
    links = [("relative", "large"), ("absolute", "/etc/passwd"), ("dangling", "nowhere"), ("loop", "."),
             ("long", "t" * 1000)]
    write_files(top, files, links)
    with open(top / "sparse", "wb") as f:
        f.seek(8 << 20)
        f.write(b"between two holes")
        f.truncate(16 << 20)


def add_other_kinds(top):
    (top / "empty directory").mkdir()
    for name in "many/link", "names/link", "read-only/link":
        os.link(top / "linked", top / name)
    os.link(top / "dangling", top / "dangling twice", follow_symlinks=False)
    os.mkfifo(top / "pipe")
    os.mknod(top / "socket", stat.S_IFSOCK | 0o600)


def set_attributes(top):
    os.setxattr(top / "large", "user.checksum", bytes(range(256)))
    os.setxattr(top / "read-only", "user.empty", b"")
    os.setxattr(top / "read-only/file", "user.origin", b"elsewhere")
    if REAL_ROOT:
        for name in ".", "setuid", "unreadable", "read-only", "relative", "pipe":
            os.chown(top / name, 1234, 4_000_000_000, follow_symlinks=False)
    modes = {".": 0o2775, "setuid": 0o6755, "unreadable": 0, "read-only/file": 0o444, "read-only": 0o555,
             "many": 0o1777}
    for name, mode in modes.items():
        os.chmod(top / name, mode)
    times = {"old": -10**17, "empty": 0, "future": 4 * 10**18 + 1, "relative": 10**18, "edited": 10**18}
    for name, nanoseconds in times.items():
        os.utime(top / name, ns=(nanoseconds, nanoseconds), follow_symlinks=False)


def add_acl(top):
    # The entries are for the owner, user 0, the group, the mask and all others.
    entries = [(0x01, 6, -1), (0x02, 6, 0), (0x04, 4, -1), (0x10, 6, -1), (0x20, 0, -1)]
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
    os.setxattr(top / "acl", "system.posix_acl_access", acl)


def add_what_cannot_be_stored(top):
    """Return the lines with which rsync should list it."""
    if not REAL_ROOT:
        return set()
    os.setxattr(top / "labelled", "trusted.label", b"secret")
    os.mknod(top / "device", stat.S_IFCHR | 0o600, os.makedev(1, 3))
    return {".f........x labelled", "cD+++++++++ device"}


def keep_working(top):
    """Change the tree as its users do between two passes."""
    (top / "edited").write_bytes(b"after!")
    os.utime(top / "edited", ns=(10**18 + 1, 10**18 + 1))  # The size and the second stay the same.
    shutil.rmtree(top / "removed")
    (top / "becomes a directory").unlink()
    write_files(top, {"becomes a directory/file": b"after", "new": b"after"})
    (top / "renamed").rename(top / "new name")
    (top / "many/7").chmod(0o600)
    os.setxattr(top / "many/8", "user.late", b"after")


def describe(top):
    """Return all that a file system can store of a tree, without the help of rsync."""
    found, first_names = {}, {}
    for path in sorted([top, *top.rglob("*")]):
        info = path.lstat()
        if stat.S_ISCHR(info.st_mode):
            continue
        name = str(path.relative_to(top))
        content = None
        if stat.S_ISREG(info.st_mode):
            content = hashlib.sha256(path.read_bytes()).hexdigest()
        elif stat.S_ISLNK(info.st_mode):
            content = os.readlink(path)
        keys = [key for key in os.listxattr(path, follow_symlinks=False) if key.startswith(("user.", "system."))]
        attributes = {key: os.getxattr(path, key) for key in keys}
        first_name = first_names.setdefault(info.st_ino, name)
        found[name] = (info.st_mode, info.st_uid, info.st_gid, info.st_mtime_ns, content, attributes, first_name)
    return found


@pytest.fixture
def terminal(cell, tmp_path):
    environment = {**os.environ, "PATH": f"{Path(shutil.which(BINARY)).parent}:{os.environ['PATH']}"}
    with contextlib.closing(Terminal(tmp_path, environment)) as opened:
        opened.type("set -o pipefail; trap 'echo \"failed: $BASH_COMMAND\"' ERR")
        yield opened
        for point in tmp_path.glob("mnt/*"):
            ctypes.CDLL(None).umount2(bytes(point), MNT_DETACH)


@pytest.fixture
def run(terminal, tmp_path):
    def run_block(block):
        """Only the two top directories differ from the manual's."""
        code, output = terminal.type(re.sub(r"/(old|mnt)/", rf"{tmp_path}/\1/", block))
        assert code == 0 and "failed: " not in output, f"{block}\n{output}"
        return output

    return run_block


def test_the_parallel_pass_gives_each_file_to_one_rsync(run, tmp_path):
    """Two that create the same link collide only at times, but a dry run always shows that both would try."""
    old = tmp_path / "old/projects"
    add_files(old)
    (tmp_path / "mnt/projects").mkdir(parents=True)

    run('copy() { rsync --archive --dry-run --itemize-changes "$@" >"/old/plan.$BASHPID"; }')
    run(STEPS[1])

    lines = [line for plan in tmp_path.glob("old/plan.*") for line in plan.read_bytes().splitlines()]
    copies = Counter(line for line in lines if line.startswith((b">f", b"cL")))
    assert [line for line, count in copies.items() if count > 1] == []
    assert len(copies) == sum(not stat.S_ISDIR(path.lstat().st_mode) for path in old.rglob("*"))


def test_the_recipe_moves_an_awkward_tree(run, tmp_path):
    create, first_pass, last_pass, verify, list_the_rest = STEPS
    old, new, snapshot = tmp_path / "old/projects", tmp_path / "mnt/projects", tmp_path / "mnt/moved"
    add_files(old)
    add_other_kinds(old)
    set_attributes(old)
    add_acl(old)
    left_behind = add_what_cannot_be_stored(old)

    run(create)
    assert new.is_mount()
    for_holes, = re.findall(r"`(copy --sparse .*?)`", MANUAL)
    run(for_holes.replace("FILE", "sparse"))
    assert run(first_pass) == ""
    inodes = {name: os.lstat(new / name).st_ino for name in ["large", "sparse", *(f"names/{name}" for name in NAMES)]}
    keep_working(old)
    assert run(last_pass) == ""
    assert inodes == {name: os.lstat(new / name).st_ino for name in inodes}, "unchanged files were copied again"

    *prepare, compare = verify.splitlines()
    run("\n".join(prepare))
    assert run(compare) == ""
    assert set(run(list_the_rest).splitlines()) == left_behind
    assert describe(snapshot) == describe(old)
    assert (snapshot / "sparse").stat().st_blocks * 512 < 1 << 20

    # The comparison must notice other bytes behind the same size and time.
    before = (old / "old").stat()
    (old / "old").write_bytes(b"CONTENT")
    os.utime(old / "old", ns=(before.st_atime_ns, before.st_mtime_ns))
    assert run(compare) == ">fc........ old\n"
