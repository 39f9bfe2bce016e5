"""Test scenarios that mount a subdirectory on "a". The first argument selects the scenario.

The cell is set up as for takeover.py, and all of "runs" is mounted on "b".
"""

import errno
import json
import os
import shutil
import subprocess
import sys

from takeover import crash, error_of, mount, read, remount, strake, write


def unmount():
    subprocess.run(["fusermount3", "-u", "a"], check=True)


def refusal(name, *flags):
    result = strake("mount", name, "a", *flags, check=False)
    assert not os.path.ismount("a"), (name, flags)
    error = json.loads(result.stderr)["error"]
    return f"{result.returncode} {error['kind']}: {error['message']}; {error['hint']}"


def spellings():
    os.symlink("users/alice", "b/link")
    for args in (
        ["runs", "--subdir", "users/alice"],
        ["runs", "--subdir", "//users/./alice/"],
        ["runs", "--subdir", "link/../alice", "--cache-names", "1m"],
        ["runs", "--subdir", "link", "--salvage"],
        ["default/runs:/users/alice"],
        ["runs:/users", "--subdir", "alice"],
    ):
        mount(args[0], "a", *args[1:])
        assert os.listdir("a") == ["notes"] and read("a/notes") == b"first", args
        assert os.stat("a").st_ino == os.stat("b/users/alice").st_ino
        assert os.path.samefile("a/..", ".")
        unmount()
    mount("runs:/", "a")
    assert sorted(os.listdir("a")) == ["link", "users"]
    unmount()
    mount("ds@v1", "a", "--subdir", "/train/")
    assert read("a/cat/1.jpg") == b"meow\n"


def wrong_paths():
    os.symlink("/users", "b/absolute")
    os.symlink("loop", "b/loop")
    for path, want in {
        "users/bob": '1 not-found: mount runs: "users/bob" does not exist',
        "users/alice/notes": "not a directory",
        "users/../..": "leads out",
        "absolute": "leads out",
        "loop": "too many levels",
        "x" * 300: "too long",
        "": "2 invalid-argument: --subdir is empty",
    }.items():
        assert want in (got := refusal("runs", "--subdir", path)), got
    for name in ("runs/users", "runs/users/alice"):
        assert "--subdir" in (got := refusal(name)), got
    assert len(json.loads(strake("fs", "show", "runs").stdout)["node_list"]) == 1


def rights_of_a_user():
    flags = ("--subdir", "users/alice", "--user", "1234:1234")
    os.chown("b/users/alice", 1234, 1234)
    os.chmod("b/users", 0o700)
    assert "may not enter" in (got := refusal("runs", *flags)), got
    os.chmod("b/users", 0o711)
    mount("runs", "a", *flags)
    assert os.stat("a").st_mode & 0o777 == 0o700


def snapshot():
    strake("snapshot", "create", "runs@monday")
    shutil.rmtree("b/users")
    for name in ("runs@monday/users/alice", "runs@monday:/users/alice"):
        crash(mount(name, "a"))
        assert read("a/notes") == b"first" and os.listdir("a") == ["notes"]
        assert os.stat("a").st_mode & 0o7777 == 0o755
        assert error_of(write, "a/new", b"") == errno.EROFS
        unmount()


def renamed_and_removed():
    pid = mount("runs", "a", "--subdir", "users/alice")
    assert b" runs:/users/alice " in read("/proc/self/mountinfo")
    os.rename("b/users/alice", "b/moved")
    os.mkdir("b/users/alice")
    events = (lambda pid: pid, lambda _: remount("a"), crash)
    for number, event in enumerate(events):
        pid = event(pid)
        write("a/notes", b"%d" % number)
        assert read("b/moved/notes") == b"%d" % number
    shutil.rmtree("b/moved")
    for event in events:
        pid = event(pid)
        assert error_of(write, "a/new", b"") == errno.ENOENT
        assert subprocess.check_output(["stat", "--cached=never", "-c%a %h", "a"]) == b"755 0\n"
    assert os.listdir("b/users/alice") == []
    unmount()


def top_moves_below_its_former_child():
    mount("runs", "a", "--subdir", "users")
    child = os.open("a/alice", os.O_RDONLY)
    os.rename("b/users/alice", "b/alice")
    os.rename("b/users", "b/alice/users")
    os.mkdir("users/new", dir_fd=child)
    assert os.listdir("a") == ["new"]


if __name__ == "__main__":
    os.umask(0o022)
    mount("runs", "b")
    os.makedirs("b/users/alice")
    write("b/users/alice/notes", b"first")
    globals()[sys.argv[1]]()
