"""Restarts and crashes both kinds of mount while they serve requests. It takes eth0 down, so it is only for the guest.

The cell has the file system "runs". The module takeover is in the tests of strake mount.
"""

import errno
import fcntl
import mmap
import os
import shutil
import socket
import struct
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

from takeover import error_of, kill, mount, read, remount, standby_of, strake, until, write

MIB = 1 << 20
# The numbers of system calls on amd64.
READV, FCHMOD = b"19", b"91"
SIOCSIFFLAGS = 0x8914

content = os.urandom(4 * MIB)
pool = ThreadPoolExecutor(4)


def set_link(is_up):
    """It does not run ip, because a child would wait for the mount when it closes this process's files."""
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, SIOCSIFFLAGS, struct.pack("16sH22x", b"eth0", is_up))


def waits_for_the_cell(directory):
    log = read(os.path.expanduser("~/.cache/strake/mount.log")).decode()
    return any("waits for the cell" in line and os.path.abspath(directory) in line for line in log.splitlines())


def open_directly(path):
    return os.open(path, os.O_RDONLY | os.O_DIRECT)


def check_read(file, offset):
    buffer = mmap.mmap(-1, MIB)
    os.lseek(file, offset, os.SEEK_SET)
    assert os.readv(file, [buffer]) == MIB
    assert buffer[:] == content[offset:offset + MIB]


def start_request(directory, system_call, function, *args):
    """Runs a function in a thread, and returns its future once the mount has taken its request from the kernel."""
    future = pool.submit(function, *args)

    def is_waiting():
        assert not future.done(), f"it has ended without the cell: {future.result()}"
        calls = (read(f"/proc/self/task/{thread}/syscall") for thread in os.listdir("/proc/self/task"))
        return any(call.split()[0] == system_call for call in calls)

    until(is_waiting)
    os.statvfs(directory)  # The mount takes requests in order, and answers this one without the cell.
    return future


def crash_during_requests(directory, pid, is_writable):
    """The standby waits for the cell. It then repeats a read, and fails a change."""
    weights, notes = open_directly(directory + "/weights"), os.open(directory + "/notes", os.O_RDONLY)
    standby = standby_of(pid)
    set_link(False)
    try:
        reading = start_request(directory, READV, check_read, weights, 2 * MIB)
        if is_writable:
            changing = start_request(directory, FCHMOD, error_of, os.fchmod, notes, 0o600)
        kill(pid)
        until(lambda: waits_for_the_cell(directory) or reading.done())
    finally:
        set_link(True)
    reading.result()
    if is_writable:
        assert changing.result() == errno.EIO, changing.result()
        os.fchmod(notes, 0o600)
    os.close(weights)
    os.close(notes)
    return standby


def restart_during_reads(directory, pid):
    reading, stop = threading.Barrier(3), threading.Event()

    def keep_reading(offset):
        file = open_directly(directory + "/weights")
        reading.wait()
        while not stop.is_set():
            check_read(file, offset)
        check_read(file, offset)
        os.close(file)

    readers = [pool.submit(keep_reading, offset) for offset in (0, 3 * MIB)]
    try:
        reading.wait()
        assert remount(directory) == pid
    finally:
        stop.set()
    for reader in readers:
        reader.result()


def main():
    os.mkdir("src")
    write("src/weights", content)
    write("src/notes", b"notes")
    strake("dataset", "import", "ds@v1", "src")
    mount("runs", "a")
    for name in os.listdir("src"):
        shutil.copy("src/" + name, "a")
    subprocess.run(["fusermount3", "-u", "a"], check=True)  # The next mount has nothing in its memory.

    for name, directory in (("ds@v1", "b"), ("runs", "a")):
        pid = mount(name, directory)
        entries = [line for line in read("/proc/mounts").decode().splitlines() if os.path.abspath(directory) in line]
        assert f"user_id={os.getuid()}," in entries[0], entries
        pid = crash_during_requests(directory, pid, is_writable=name == "runs")
        restart_during_reads(directory, pid)


main()
