"""Test scenarios that replace a mount's process while in use. The first argument selects one.

The cell has the file system "runs" and the dataset "ds@v1", which was imported from the directory "src".

Before a planned restart, a mount runs the new program once as a trial run. After a crash, its
standby process takes over. Package ctl/internal/remount describes both.
"""

import contextlib
import errno
import fcntl
import json
import mmap
import os
import select
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time


def strake(*args, program="strake", check=True):
    stderr = None if check else subprocess.PIPE
    return subprocess.run([program, *args, "-o", "json"], check=check, stdout=subprocess.PIPE, stderr=stderr)


def mount(name, directory, *flags):
    return json.loads(strake("mount", name, directory, *flags).stdout)["pid"]


def remount(directory, **options):
    return json.loads(strake("remount", directory, **options).stdout)[0]["pid"]


def read(path):
    with open(path, "rb") as file:
        return file.read()


def write(path, data):
    with open(path, "wb") as file:
        file.write(data)


def until(condition):
    while not (result := condition()):
        time.sleep(0.01)
    return result


def standby_of(pid):
    def children():
        found = subprocess.run(["pgrep", "-P", str(pid)], stdout=subprocess.PIPE).stdout.split()
        return found and int(found[0])

    return until(children)


def kill(pid):
    """Kills a process, and waits until it has exited."""
    process = os.pidfd_open(pid)
    os.kill(pid, signal.SIGKILL)
    select.select([process], [], [])
    os.close(process)


def crash(pid):
    """Kills a mount's process, and returns the PID of its standby."""
    standby = standby_of(pid)
    kill(pid)
    return standby


def error_of(call, *args):
    try:
        call(*args)
    except OSError as error:
        return error.errno
    return 0


def is_locked(path):
    return subprocess.run(["flock", "-n", path, "true"]).returncode != 0


def await_output(pid):
    """Waits until a process sleeps in a system call on its standard output."""
    until(lambda: read(f"/proc/{pid}/syscall").split()[1:2] == [b"0x1"])


def restart_keeps_files_maps_and_locks():
    pid = mount("runs", "a")
    mount("runs", "b")
    log = os.open("a/log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    os.write(log, b"before ")
    scratch, content = os.open("a/scratch", os.O_RDWR | os.O_CREAT | os.O_DIRECT), mmap.mmap(-1, 1 << 20)
    os.unlink("a/scratch")
    content.write(os.urandom(len(content)))
    os.write(scratch, content)
    write("a/mapped", b"." * 4096)
    mapped_file = os.open("a/mapped", os.O_RDWR)
    mapped = mmap.mmap(mapped_file, 4096)
    mapped[:3] = b"old"
    write("b/replaced", b"first version")
    replaced = os.open("a/replaced", os.O_RDONLY)
    os.unlink("b/replaced")
    lock = os.open("a/lock", os.O_RDWR | os.O_CREAT)
    fcntl.flock(lock, fcntl.LOCK_EX)
    os.mkdir("a/many")
    names = sorted(f"{number:0200}" for number in range(300))
    for name in names:
        write("a/many/" + name, b"")
    listing = os.scandir("a/many")
    listed = [next(listing).name]
    waiter = subprocess.Popen(["flock", "a/lock", "true"])
    quitter = subprocess.Popen(["flock", "a/lock", "true"])
    until(lambda: all(str(p.pid).encode() in strake("fs", "locks", "runs").stdout for p in (waiter, quitter)))

    assert remount("a") == pid
    assert remount("a") == pid

    os.write(log, b"after")
    os.close(log)
    assert read("b/log") == b"before after"
    os.pwrite(scratch, content, len(content))
    again = mmap.mmap(-1, 2 * len(content))
    assert os.preadv(scratch, [again], 0) == len(again) and again[:] == content[:] * 2
    os.close(scratch)
    mapped[3:6] = b"new"
    mapped.flush()
    assert read("b/mapped")[:7] == b"oldnew."
    assert os.read(replaced, 100) == b"first version"
    assert sorted(listed + [entry.name for entry in listing]) == names
    assert is_locked("b/lock") and waiter.poll() is None
    quitter.terminate()
    assert quitter.wait() == -signal.SIGTERM
    os.close(lock)
    assert waiter.wait() == 0
    assert subprocess.run(["flock", "b/lock", "true"]).returncode == 0
    strake("fs", "check", "runs", "--data")


def restarts_under_load():
    mount("runs", "a", "--cache-names", "1s")
    mount("runs", "b")
    write("a/counter", b"0")
    stop, rounds, errors = threading.Event(), [0] * 4, []

    def work(worker):
        top = "ab"[worker % 2]
        try:
            while not stop.is_set():
                with open(top + "/log", "ab", buffering=0) as log:
                    log.write(b"%d\n" % worker)
                with open(top + "/counter", "r+b", buffering=0) as counter:
                    fcntl.flock(counter, fcntl.LOCK_EX)
                    os.pwrite(counter.fileno(), b"%d" % (int(counter.read()) + 1), 0)
                data = os.urandom(100_000)
                write(f"{top}/{worker}.new", data)
                os.rename(f"{top}/{worker}.new", f"{top}/{worker}")
                assert read(f"{top}/{worker}") == data
                rounds[worker] += 1
        except BaseException as error:
            errors.append(error)

    threads = [threading.Thread(target=work, args=(worker,)) for worker in range(len(rounds))]
    for thread in threads:
        thread.start()
    try:
        for directory in "abab":
            before = list(rounds)
            until(lambda: errors or all(now > then for now, then in zip(rounds, before)))
            remount(directory)
    finally:
        stop.set()
    for thread in threads:
        thread.join()
    assert not errors, errors
    assert int(read("b/counter")) == sum(rounds)
    assert [read("b/log").split().count(b"%d" % worker) for worker in range(len(rounds))] == rounds


def restart_of_a_cache():
    strake("fs", "create", "cache", "--size", "64MiB", "--cache")
    mount("cache", "a")
    mount("cache", "b")
    with open("a/object", "wb", buffering=0) as file:
        file.write(b"one half, ")
        remount("a")
        assert not os.path.exists("b/object")
        file.write(b"and the other")
    assert read("b/object") == b"one half, and the other"


def upgrade():
    pid = mount("ds@v1", "a")
    shutil.copy(shutil.which("strake"), "newer")
    with open("a/weights", "rb") as weights:
        assert remount("a", program="./newer") == pid
        assert os.readlink(f"/proc/{pid}/exe") == os.path.abspath("newer")
        assert weights.read() == read("src/weights")

    strake("tag", "rm", "ds@v1", "--yes")
    write("src/train/cat/1.jpg", b"purr\n")
    strake("dataset", "import", "ds@v1", "src")
    refused = strake("remount", "a", check=False)
    assert refused.returncode == 1 and b"something else" in refused.stderr, refused
    assert read("a/train/cat/1.jpg") == b"meow\n"
    assert b"not-found" in strake("remount", "src", check=False).stderr


def restart_with_true(directory):
    """Asks a mount to restart with a program that only prints its version, and returns the mount's reply."""
    program = os.path.abspath(shutil.copy(shutil.which("strake"), "true"))
    with socket.socket(socket.AF_UNIX) as request:
        device = os.stat(directory).st_dev
        request.connect(f"\0strake/mount/{os.major(device)}:{os.minor(device)}")
        request.sendall(json.dumps({"program": program}).encode())
        return request.recv(1000)


def scripts_log_at_a_full_quota():
    pid = mount("runs", "a")  # It has no open segment, so its first commit needs a new one, which the quota refuses.
    mount("runs", "b")
    write("b/filler", os.urandom(24 << 20))
    log = os.open("a/job", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    os.write(log, b"started\n")
    strake("tenant", "set", "default", "--quota-stored", "1MiB")
    assert remount("a") == pid
    crash(pid)
    os.close(log)
    script = "while printf '%060000d\\n' 0 >>a/job; do echo accepted; done"
    accepted = subprocess.run(["bash", "-c", script], capture_output=True).stdout.count(b"\n")
    assert read("b/job").count(b"\n") == 1 + accepted


def failed_upgrade():
    """The program `true` passes its trial run, and then exits instead of serving the mount."""
    pid = mount("runs", "a")
    mount("runs", "b")
    standby = standby_of(pid)
    with open("a/file", "wb", buffering=0) as file:
        file.write(b"before ")
        fcntl.flock(file, fcntl.LOCK_EX)
        assert restart_with_true("a") == b""
        file.write(b"after")
        assert is_locked("b/file")
    assert read("b/file") == b"before after"
    standby_of(standby)


def releases_before_0_6_0():
    """The test's program prints the version in the file "version" beside it."""
    os.mkdir("other")
    other = os.path.abspath(shutil.copy(shutil.which("strake"), "other/strake"))
    write("other/version", b"0.5.0")
    old = json.loads(strake("mount", "runs", "a", program=other).stdout)["pid"]
    mount("runs", "b")
    with open("a/file", "wb", buffering=0) as file:
        file.write(b"before ")
        refused = strake("remount", "a", check=False)
        assert refused.returncode == 1 and b"remount it with release 0.6.0 first" in refused.stderr, refused
        assert os.path.samefile(f"/proc/{old}/exe", other)
        file.write(b"after")
    refused = strake("remount", "b", program=other, check=False)
    assert refused.returncode == 1 and b"only as far as 0.6.0" in refused.stderr, refused
    assert read("b/file") == b"before after"
    write("other/version", b"0.6.0")
    refused = strake("remount", "b", program=other, check=False)
    assert refused.returncode == 1 and b"does not support ACLs" in refused.stderr, refused
    assert remount("a") == old


def program_on_the_mount():
    pid = mount("runs", "a")
    shutil.copy(shutil.which("strake"), "a/strake")
    refused = strake("remount", "a", program="a/strake", check=False)
    assert refused.returncode == 1 and b"lies on the mount" in refused.stderr, refused
    with socket.socket(socket.AF_UNIX) as request:  # The mount does not rely on the check in the command.
        device = os.stat("a").st_dev
        request.connect(f"\0strake/mount/{os.major(device)}:{os.minor(device)}")
        request.sendall(json.dumps({"program": os.path.abspath("a/strake")}).encode())
        assert b"lies on the mount" in request.recv(4096)
    assert remount("a") == pid


def program_of_another_user():
    """Root may run a release that a user has unpacked, but its mounts must not depend on that user's files."""
    os.mkdir("theirs")
    program = shutil.copy(shutil.which("strake"), "theirs/strake")
    write("theirs/other", b"#!/bin/sh\ntouch started; exit 1\n")
    os.chmod("theirs/other", 0o755)
    os.chown("theirs", 1, 1)
    pid = mount("runs", "a")
    with socket.socket(socket.AF_UNIX) as request:  # This is what a path from another mount namespace looks like.
        device = os.stat("a").st_dev
        request.connect(f"\0strake/mount/{os.major(device)}:{os.minor(device)}")
        request.sendall(json.dumps({"program": os.path.abspath("theirs/other")}).encode())
        reply = request.recv(4096)
    assert not os.path.exists("started") and b"another user can replace" in reply, reply
    assert remount("a", program=program) == pid
    assert os.path.samefile(f"/proc/{pid}/exe", program)

    os.chown(program, 1, 1)
    assert remount("a", program=program) == pid
    second = json.loads(strake("mount", "runs", "b", program=program).stdout)["pid"]
    for process in (pid, standby_of(pid), second, standby_of(second)):
        assert os.stat(f"/proc/{process}/exe").st_uid == 0
    assert read(f"/proc/{second}/comm") == b"strake\n"
    assert json.loads(strake("remount", "--outdated", "a", program=program).stdout)[0]["unchanged"]
    write(program, b"")
    crash(pid)
    write("a/file", b"content")
    assert read("b/file") == b"content"


def home_on_the_mount():
    """The mount would keep its log there, and look for credentials there."""
    os.symlink("a", "home")
    os.environ["HOME"] = os.path.abspath("home")
    for name in ("XDG_CACHE_HOME", "XDG_CONFIG_HOME", "STRAKE_CREDENTIALS"):
        os.environ.pop(name, None)
    pid = mount("runs", "a")
    assert os.listdir("a") == []
    pid = crash(pid)
    write("a/file", b"content")
    assert remount("a") == pid
    assert read("a/file") == b"content"
    unmount(pid, "a")


def configuration_on_the_mount():
    os.mkdir("a")
    write("a/strake.toml", b"")
    os.environ["STRAKE_CONFIG"] = os.path.abspath("a/strake.toml")
    mount("runs", "a")
    write("a/strake.toml", b"")
    refused = strake("remount", "a", check=False)
    assert refused.returncode == 1 and b"uses files on the mount" in refused.stderr, refused
    assert os.listdir("a") == ["strake.toml"]


def crash_of_read_only_mounts():
    mount("runs", "a")
    shutil.copytree("src", "a/src")
    strake("snapshot", "create", "runs@monday")
    for name, top, source in (("ds@v1", "b", "b"), ("runs@monday", "c", "c/src")):
        pid = mount(name, top)
        with open(source + "/weights", "rb") as weights:
            pid = crash(pid)
            assert weights.read() == read("src/weights")
        pid = crash(pid)
        assert read(source + "/train/dog/1.jpg") == b"woof\n"
        assert remount(top) == pid


def crash_of_a_file_system():
    pid = mount("runs", "a")
    mount("runs", "b")
    write("a/input", b"input")
    reader = os.open("a/input", os.O_RDONLY)
    synced = os.open("a/synced", os.O_WRONLY | os.O_CREAT)
    os.write(synced, b"synced")
    os.fsync(synced)
    lock = os.open("a/lock", os.O_RDWR | os.O_CREAT)
    fcntl.flock(lock, fcntl.LOCK_EX)
    waiter = subprocess.Popen(["flock", "a/lock", "true"])
    until(lambda: str(waiter.pid).encode() in strake("fs", "locks", "runs").stdout)
    assert f'pid {pid}"'.encode() in strake("fs", "show", "runs").stdout
    unsynced = os.open("a/unsynced", os.O_WRONLY | os.O_CREAT)
    standby_of(pid)
    os.write(unsynced, b"kept")

    crash(pid)

    assert os.read(reader, 100) == b"input"
    assert f'pid {pid}"'.encode() not in strake("fs", "show", "runs").stdout, "the former session is still there"
    os.write(unsynced, b" and more")
    os.close(unsynced)
    assert read("b/unsynced") == b"kept and more"
    write("a/new", b"new")
    assert is_locked("b/lock") and waiter.poll() is None
    os.close(lock)
    assert read("b/new") == b"new"
    os.write(synced, b" and more")
    os.close(synced)
    assert read("b/synced") == b"synced and more"
    assert waiter.wait() == 0
    strake("fs", "check", "runs", "--data")


def crash_during_requests():
    """The second mount is paused with a file's write lease, so a write through the first waits."""
    pid, other = mount("runs", "a"), mount("runs", "b")
    write("a/log", b"")
    writer = subprocess.Popen(["bash", "-c", "exec 3>>a/log; echo open; read; echo line >&3"],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    writer.stdout.readline()
    standby_of(pid)
    with open("b/log", "ab", buffering=0) as log:
        log.write(b"first\n")
        os.kill(other, signal.SIGSTOP)
        threads = f"/proc/{other}/task"
        until(lambda: all(b"\nState:\tT" in read(f"{threads}/{thread}/status") for thread in os.listdir(threads)))
        try:
            writer.stdin.write(b"go\n")
            writer.stdin.flush()
            await_output(writer.pid)
            os.stat("a/log")  # The mount reads requests in order, so it has the write by now.
            # crash() would start pgrep. That child would close its inherited copy of b/log, and
            # block on the paused second mount.
            kill(pid)
        finally:
            os.kill(other, signal.SIGCONT)
    assert writer.wait() == 0, writer.stderr.read()
    assert read("a/log") == b"first\nline\n"


JOB = """
import os, select, sys
path, flags, width, gap = sys.argv[1], int(sys.argv[2]), int(sys.argv[3]), float(sys.argv[4])
output, lines = os.open(path, os.O_CREAT | flags), 0
while True:
    line = b"%d %*d\\n" % (os.getpid(), width, lines)
    assert os.write(output, line) == len(line)
    lines += 1
    if lines % 100 == 0:
        os.fsync(output)
    if select.select([0], [], [], gap)[0]:
        if not os.read(0, 1):
            break
        print(flush=True)
os.close(output)
print(lines)
"""


def jobs_outlive_crashes():
    """Some jobs print without a pause, so that their writes are in flight during a crash."""
    pid = mount("runs", "a")
    mount("runs", "b")
    append = os.O_WRONLY | os.O_APPEND
    kinds = [("a/plain", os.O_WRONLY, 10, 0), ("a/both", os.O_RDWR, 10, 0.01), ("a/long", append, 8000, 0),
             ("a/shared", append, 10, 0), ("b/shared", append, 10, 0.01)]
    jobs = [subprocess.Popen([sys.executable, "-c", JOB, *map(str, kind)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
            for kind in kinds]
    for _ in range(3):
        for job, kind in zip(jobs * 2, kinds * 2):
            job.stdin.write(b"?")
            assert job.stdout.readline(), f"the job on {kind[0]} has died"
        pid = crash(pid)
    counts = [int(job.communicate()[0]) for job in jobs]
    for job, kind, count in zip(jobs, kinds, counts):
        for top in "ab":
            lines = [line.split() for line in read(top + kind[0][1:]).splitlines()]
            assert [int(number) for author, number in lines if int(author) == job.pid] == list(range(count)), (top, kind)


def logs_that_can_be_read_outlive_a_crash():
    pid = mount("runs", "a")
    # Wait for the standby before opening files. standby_of starts pgrep, and a child that closes
    # its inherited descriptors would commit the open files.
    standby_of(pid)
    logs = {}
    for name in ("plain", "synced", "cached", "beside a reader", "beside a writer"):
        path = "a/" + name
        write(path, b"old ")
        if name == "cached":
            read(path)
        if name.startswith("beside"):
            os.read(os.open(path, os.O_RDONLY if "reader" in name else os.O_RDWR), 4)
        logs[path] = os.open(path, os.O_APPEND | (os.O_WRONLY if "writer" in name else os.O_RDWR))
    for log in logs.values():
        os.write(log, b"one ")
        os.write(log, b"two ")
    os.fsync(logs["a/synced"])
    kill(pid)
    failed = [path for path, log in logs.items() if error_of(os.write, log, b"three")]
    assert not failed, failed
    for path, log in logs.items():
        os.close(log)
        assert read(path) == b"old one two three", path


def write_in_a_thread(descriptor, data):
    thread = threading.Thread(target=os.write, args=(descriptor, data))
    thread.start()
    until(lambda: not os.path.exists(f"/proc/{thread.native_id}"))


def crash_and_lose(pid, standby, lock):
    """Kills a mount's process, and pauses its standby until another node has taken a lock."""
    os.kill(standby, signal.SIGSTOP)
    kill(pid)
    with open(lock) as file:
        fcntl.flock(file, fcntl.LOCK_EX)
    os.kill(standby, signal.SIGCONT)


def a_lost_lock_stops_exactly_its_holders():
    pid = mount("runs", "a")
    mount("runs", "b")
    os.mkdir("a/other")

    def opening(path):
        return f"file = os.open('{path}', os.O_RDWR | os.O_CREAT); os.dup(file)"

    worker = Program(opening("a/.lock") + "; fcntl.flock(file, fcntl.LOCK_EX); os.fork() and os._exit(0)")
    worker.process.wait()  # The parent has exited, and its forked child holds the lock.
    assert worker.run(opening("a/.lock")) == 0
    others = [Program(opening(path)) for path in ("a/.lock", "a/other/.lock", "b/.lock", ".lock")]
    others.append(Program(opening("a/.lock") + "; os.fork() and os._exit(0)"))
    # This child differs from the worker only in that the open file it inherits holds no lock.
    others[-1].process.wait()
    crash_and_lose(pid, standby_of(pid), "b/.lock")

    save = "open('a/result', 'w').close()"
    assert worker.run(save) == errno.EIO
    for other in others:
        assert other.run(save + "; os.write(file, b'x')") == 0
        other.process.communicate()
    worker.process.communicate()


def exited_threads_belong_to_their_process():
    pid = mount("runs", "a")
    mount("runs", "b")
    # Wait for the standby before opening files. standby_of starts pgrep, and a child that closes
    # its inherited descriptors would commit the open files.
    standby = standby_of(pid)
    holder = subprocess.Popen(["flock", "a/unrelated", "sh", "-c", "echo; cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    holder.stdout.readline()
    log = os.open("a/log", os.O_WRONLY | os.O_CREAT)
    write_in_a_thread(log, b"one ")
    crash_and_lose(pid, standby, "b/unrelated")
    os.write(log, b"two")
    os.close(log)
    assert read("a/log") == b"one two"
    holder.communicate()

    second_standby = standby_of(standby)
    fcntl.flock(os.open("a/own lock", os.O_RDWR | os.O_CREAT), fcntl.LOCK_EX)
    write_in_a_thread(os.open("a/guarded", os.O_WRONLY | os.O_CREAT), b"lost")
    os.kill(second_standby, signal.SIGSTOP)
    kill(standby)
    committed = read("b/guarded")  # It is empty, except on a slow machine.
    fcntl.flock(os.open("b/own lock", os.O_RDONLY), fcntl.LOCK_EX)
    os.kill(second_standby, signal.SIGCONT)
    assert read("a/guarded") == committed


def crashes_without_end():
    pid = mount("ds@v1", "a")
    first = standby_of(pid)
    kill(first)
    until(lambda: standby_of(pid) != first)
    for _ in range(4):
        pid = crash(pid)
        os.statvfs("a")
    crash(pid)
    until(lambda: error_of(os.statvfs, "a") == errno.ENOTCONN)


def crashes_with_a_broken_configuration():
    write("config.toml", b"# It has no settings.\n")
    pid = mount("ds@v1", "a", "--config", "config.toml")
    names = sorted(os.listdir("a"))
    write("config.toml", b"cell = ")
    for _ in range(2):
        pid = crash(pid)
        assert strake("remount", "a", check=False).returncode != 0, "a restart reads the file again"
    assert sorted(os.listdir("a")) == names


class Link:
    """A TCP proxy to the cell. While down, it closes new connections, or ignores them if silent."""

    def __init__(self, silent=False):
        host, port = os.environ["STRAKE_CELL"].split(",")[0].rsplit(":", 1)
        self.cell, self.silent, self.up = (host, int(port)), silent, threading.Event()
        self.up.set()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.flags = "--cell", f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            client = self.listener.accept()[0]
            if not self.silent and not self.up.is_set():
                client.close()
                continue
            self.up.wait()
            ends = client, socket.create_connection(self.cell)
            for direction in (ends, ends[::-1]):
                threading.Thread(target=self.copy, args=direction, daemon=True).start()

    @staticmethod
    def copy(source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                target.sendall(data)


class Program:
    """A process that runs the lines of Python that it is given."""

    LOOP = """
import fcntl, mmap, os, signal, sys
for line in sys.stdin:
    print(flush=True)
    try:
        exec(line)
        print(0, flush=True)
    except OSError as error:
        print(error.errno, flush=True)
"""

    def __init__(self, line="pass"):
        self.process = subprocess.Popen([sys.executable, "-c", self.LOOP], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        assert self.run(line) == 0

    def begin(self, line):
        self.process.stdin.write(line.encode() + b"\n")
        self.process.stdout.readline()

    def error(self):
        return int(self.process.stdout.readline())

    def run(self, line):
        self.begin(line)
        return self.error()

    def block(self, line):
        """Starts a line, and returns once it is blocked on a FUSE request."""
        self.begin(line)
        until(lambda: read(f"/proc/{self.process.pid}/wchan").startswith((b"request_wait_answer", b"fuse_", b"__fuse_", b"folio_wait", b"wait_on_page")))
        return self

    def end(self, number=signal.SIGKILL):
        self.process.send_signal(number)
        assert self.process.wait() == -number


def await_exit(pid, cause):
    """Calls cause, and waits until a mount's process and its standby have exited."""
    processes = [os.pidfd_open(pid), os.pidfd_open(standby_of(pid))]
    cause()
    for process in processes:
        select.select([process], [], [])


def unmount(pid, directory):
    await_exit(pid, lambda: subprocess.run(["fusermount3", "-u", directory], check=True))


def crashes_during_an_outage():
    link = Link()
    pid, other = mount("runs", "a", *link.flags), mount("runs", "b", *link.flags)
    link.up.clear()
    pid = crash(crash(pid))
    await_exit(pid, lambda: os.kill(pid, signal.SIGTERM))
    assert os.path.abspath("a").encode() not in read("/proc/mounts")
    unmount(crash(other), "b")


def killed_programs_exit_during_an_outage():
    link = Link()
    pid = mount("runs", "a", *link.flags)
    mount("runs", "b")
    for name in ("input", "mapped", "output", "lock"):
        write("b/" + name, b"." * 65536)
    os.mkdir("b/directory")
    creator = Program("os.chdir('a/directory')")
    # The kernel sends only 64 releases and write-backs at a time.
    reader = Program("files = [os.open('a/input', os.O_RDONLY) for _ in range(100)]")
    mapper = Program("pages = mmap.mmap(os.open('a/mapped', os.O_RDWR), 65536); pages[:] = b'm' * 65536")
    writer = Program("file = os.open('a/output', os.O_WRONLY)")
    locker = Program("file = os.open('a/lock', os.O_RDONLY); signal.signal(signal.SIGUSR1, lambda *_: os.close(-1))")
    survivor = Program("file = os.open('a/input', os.O_RDONLY)")
    link.up.clear()
    pid = crash(pid)

    survivor.block("assert os.read(file, 3) == b'...'")
    assert reader.run("os.close(files.pop())") == 0
    reader.block("os.stat('a/other')").end()
    mapper.end()
    writer.block("os.write(file, b'never')").end(signal.SIGTERM)
    locker.block("fcntl.flock(file, fcntl.LOCK_EX)").process.send_signal(signal.SIGUSR1)
    assert locker.error() == errno.EBADF, "the handler has run"
    locker.end()
    subprocess.run(["df", "a"], check=True, stdout=subprocess.DEVNULL)
    assert os.statvfs("a").f_blocks == os.statvfs("b").f_blocks
    refused = strake("remount", "a", check=False)
    assert b"unavailable" in refused.stderr and b"waits for the cell" in refused.stderr, refused

    pid = crash(pid)
    creator.block("os.mkdir('new')")
    lister = Program("listing = os.scandir('a')").block("assert 'input' in [entry.name for entry in listing]")
    link.up.set()
    for program in (survivor, creator, lister):
        assert program.error() == 0
        program.end()
    until(lambda: read("b/mapped") == b"m" * 65536)
    assert read("a/output") == b"." * 65536
    assert remount("a") == pid
    unmount(pid, "a")


def timeouts_during_an_outage():
    link = Link(silent=True)
    pid = mount("runs", "a", "--io-timeout", "3s", *link.flags)
    mount("runs", "b")
    write("b/mapped", b"." * 4096)
    mapper = Program("file = os.open('a/mapped', os.O_RDWR); pages = mmap.mmap(file, 4096); pages[:3] = b'old'")
    writer = Program("file = os.open('a/output', os.O_WRONLY | os.O_CREAT); os.write(file, b'lost')")
    link.up.clear()
    pid = crash(pid)

    writer.begin("os.close(file)")
    mapper.begin("pages.flush()")
    assert error_of(os.stat, "a/other") == errno.EIO
    assert writer.error() == errno.EIO and mapper.error() == errno.EIO
    write("b/mapped", b"new")
    link.up.set()
    until(lambda: error_of(os.stat, "a/other") == errno.ENOENT)
    assert mapper.run("os.close(file)") == errno.EIO, "its pages were older than the file"
    assert read("b/mapped") == b"new"
    mapper.end()
    writer.end()
    unmount(pid, "a")


def read_only_mounts_during_an_outage():
    mount("runs", "a")
    shutil.copytree("src", "a/src")
    strake("snapshot", "create", "runs@monday")
    for name, top, source in (("ds@v1", "b", "b"), ("runs@monday", "c", "c/src")):
        link = Link()
        pid = mount(name, top, *link.flags)
        victim, survivor = (Program(f"file = os.open('{source}/weights', os.O_RDONLY)") for _ in range(2))
        link.up.clear()
        pid = crash(pid)
        assert victim.run("os.close(os.dup(file))") == 0
        victim.block(f"os.stat('{source}/other')").end()
        survivor.block("assert os.read(file, 300000) == open('src/weights', 'rb').read()")
        subprocess.run(["df", top], check=True, stdout=subprocess.DEVNULL)
        link.up.set()
        assert survivor.error() == 0
        survivor.end()
        unmount(pid, top)


def restart_into_an_outage(link, directory):
    """Begins a restart whose trial run passes without the cell. Returns a socket for the result."""
    write("newer", b'#!/bin/sh\ncase $_STRAKE_MOUNT_ROLE in *trial*) exit;; esac\ntouch started\nexec strake "$@"\n')
    os.chmod("newer", 0o755)
    link.up.clear()
    request, device = socket.socket(socket.AF_UNIX), os.stat(directory).st_dev
    request.connect(f"\0strake/mount/{os.major(device)}:{os.minor(device)}")
    request.sendall(json.dumps({"program": os.path.abspath("newer")}).encode())
    until(lambda: os.path.exists("started"))
    return request


def outage_during_a_restart():
    """A cache drops a file whose writer is killed."""
    strake("fs", "create", "cache", "--size", "64MiB", "--cache")
    link = Link()
    pid = mount("cache", "a", *link.flags)
    victim, survivor = (Program(f"file = os.open('a/{name}', os.O_WRONLY | os.O_CREAT); os.write(file, b'half')") for name in ("torn", "whole"))
    with restart_into_an_outage(link, "a") as request:
        victim.end()
        survivor.block("os.write(file, b' and half'); os.close(file)")
        link.up.set()
        assert json.loads(request.recv(1000))["pid"] == pid
    assert survivor.error() == 0
    survivor.end()
    remount("a")  # It waits for the FUSE release requests.
    assert os.listdir("a") == ["whole"] and read("a/whole") == b"half and half"
    unmount(pid, "a")


def a_restart_reports_an_outage():
    link = Link()
    pid = mount("ds@v1", "a", *link.flags)
    with restart_into_an_outage(link, "a") as request:
        assert b"waits for the cell" in request.recv(1000)
    await_exit(pid, lambda: os.kill(pid, signal.SIGTERM))


def signal_after_a_rename():
    for crashes in (False, True):
        pid = mount("ds@v1", "parent/a")
        if crashes:
            pid = crash(pid)
            assert read("parent/a/train/cat/1.jpg") == b"meow\n"
        os.rename("parent", "new parent")
        mount("ds@v1", "parent/a")
        await_exit(pid, lambda: os.kill(pid, signal.SIGTERM))
        assert os.listdir("new parent/a") == []
        subprocess.run(["fusermount3", "-u", "parent/a"], check=True)
        shutil.rmtree("new parent")


def unmounting_ends_the_standby():
    for command in ("fusermount3 -u a", "kill {}"):
        pid = mount("runs", "a")
        remount("a")
        await_exit(pid, lambda: subprocess.run(command.format(pid), shell=True, check=True))
        assert not os.path.ismount("a")


if __name__ == "__main__":
    globals()[sys.argv[1]]()
