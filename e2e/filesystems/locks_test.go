package filesystems

import (
	"os"
	"os/exec"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"strake/proto/filespb"
)

// prelude begins the programs that use the file f on the nodes A and B. Its locks belong to their descriptors, so that one
// process can stand for several.
const prelude = `
import errno, fcntl, mmap, os, signal, struct, sys, threading
A, B = (sys.argv[1] + node for node in ("/a/f", "/b/f"))
os.close(os.open(A, os.O_CREAT))
def rw(path, flags=0): return os.open(path, os.O_RDWR | flags)
def refused(call, *args):
    try: call(*args)
    except BlockingIOError: return True
    return False
def record(kind, start, length): return struct.pack("hhqqi", kind, 0, start, length, 0)
def lock(fd, kind, start=0, length=0, command=fcntl.F_OFD_SETLK): fcntl.fcntl(fd, command, record(kind, start, length))
def conflict(fd, kind, start=0, length=0):
    kind, _, start, length, pid = struct.unpack("hhqqi", fcntl.fcntl(fd, fcntl.F_GETLK, record(kind, start, length)))
    return None if kind == fcntl.F_UNLCK else (kind, start, length, pid)
R, W, U = fcntl.F_RDLCK, fcntl.F_WRLCK, fcntl.F_UNLCK
SH, EX, NB, UN = fcntl.LOCK_SH, fcntl.LOCK_EX, fcntl.LOCK_NB, fcntl.LOCK_UN
def child(work):
    pid = os.fork()
    if pid == 0:
        os._exit(work() or 0)
    return lambda: os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
`

func runOnTwoMounts(t *testing.T, programs map[string]string) {
	dir := mounts(t)
	for name, program := range programs {
		t.Run(name, func(t *testing.T) {
			out, err := exec.Command(python(t), "-c", prelude+program, dir).CombinedOutput()
			if err != nil {
				t.Errorf("%v\n%s", err, out)
			}
			must(t, os.Remove(dir+"/a/f"))
		})
	}
}

func TestLocksHoldAcrossMounts(t *testing.T) {
	runOnTwoMounts(t, map[string]string{
		"flock on descriptors that only read": `
a, b = os.open(A, os.O_RDONLY), os.open(B, os.O_RDONLY)
fcntl.flock(a, EX)
assert refused(fcntl.flock, b, SH | NB)
fcntl.flock(a, SH)
fcntl.flock(b, SH | NB)
assert refused(fcntl.flock, b, EX | NB)
lock(rw(B), W)  # the two kinds are independent
fcntl.flock(a, UN)
fcntl.flock(b, EX | NB)`,

		"ranges are split, merged and reported": `
a, b = rw(A), rw(B)
lock(a, W, 0, 10)
lock(a, W, 10, 10)
assert conflict(rw(A), R, 15, 1) == (W, 0, 20, os.getpid())
assert conflict(b, R, 15, 1) == (W, 0, 20, 0)
lock(a, U, 8, 4)
lock(b, W, 8, 4)
assert refused(lock, b, R, 12, 1) and conflict(b, W, 20) is None`,

		"a lock ends with the close that Linux ends it with": `
a, b = rw(A), rw(B)
fcntl.lockf(a, EX)
os.close(os.open(A, os.O_RDONLY))
assert conflict(b, W) is None
fcntl.flock(a, EX)
os.close(os.dup(a))
assert child(lambda: None)() == 0
assert refused(fcntl.flock, b, EX | NB)
os.close(a)
fcntl.flock(b, EX)`,

		"a lock is free as soon as close has returned": `
for path in [A, A, B] * 20:
    fd = os.open(path, os.O_RDONLY)
    fcntl.flock(fd, EX | NB)
    os.close(fd)`,

		"a killed process's locks end": `
def die():
    fd = rw(A)
    fcntl.lockf(fd, EX)
    fcntl.flock(fd, EX)
    os.write(fd, b"last words")
    os.kill(os.getpid(), signal.SIGKILL)
b = rw(B)
assert child(die)() == -signal.SIGKILL
fcntl.flock(b, EX)
fcntl.lockf(b, EX)
assert os.read(b, 99) == b"last words"`,
	})
}

func TestWaitsForLocksAcrossMounts(t *testing.T) {
	runOnTwoMounts(t, map[string]string{
		"a signal ends the wait": `
a, b = rw(A), rw(B)
fcntl.flock(a, EX)
signal.signal(signal.SIGALRM, signal.default_int_handler)
try:
    signal.setitimer(signal.ITIMER_REAL, 0.05)
    fcntl.flock(b, EX)
    sys.exit("two holders")
except KeyboardInterrupt: pass
fcntl.flock(a, UN)
fcntl.flock(rw(A), EX)`,

		"a deadlock between nodes is refused": `
ready, go = os.pipe(), os.pipe()
def cross(path, own):
    fd = rw(path)
    fcntl.lockf(fd, EX, 1, own)
    os.write(ready[1], b".")
    os.read(go[0], 1)
    try: fcntl.lockf(fd, EX, 1, 1 - own)
    except OSError as e: return e.errno
waits = [child(lambda: cross(A, 0)), child(lambda: cross(B, 1))]
os.read(ready[0], 1), os.read(ready[0], 1), os.write(go[1], b"..")
assert sorted(wait() for wait in waits) == [0, errno.EDEADLK]`,

		"two readers both become writers": `
def convert(fd):
    fcntl.flock(fd, EX)
    fcntl.flock(fd, UN)
a, b = rw(A), rw(B)
fcntl.flock(a, SH), fcntl.flock(b, SH)
wait = child(lambda: convert(a))
convert(b)
assert wait() == 0`,

		"the holder sees what the last one wrote": `
fds = [rw(A), rw(B)]
os.write(fds[0], bytes(100)), os.fsync(fds[0])
maps = []
for fd in fds:
    fcntl.flock(fd, SH), maps.append(mmap.mmap(fd, 100)), fcntl.flock(fd, UN)
for turn in range(20):
    fd, m = fds[turn % 2], maps[turn % 2]
    lock(fd, W, command=fcntl.F_OFD_SETLKW)
    assert m[0] == turn and os.pread(fd, 1, 0)[0] == turn
    assert os.lseek(fd, 0, os.SEEK_END) == 100 + 1000 * turn
    m[0] += 1
    os.write(fd, bytes(1000))
    lock(fd, U if turn % 4 < 2 else R), lock(fd, U)`,

		"hundreds wait at once": `
def visit(path):
    fd = os.open(path, os.O_RDONLY)
    started.release()
    fcntl.flock(fd, SH)
    os.close(fd)
a, started = rw(A), threading.Semaphore(0)
fcntl.flock(a, EX)
threads = [threading.Thread(target=visit, args=(B,)) for _ in range(300)]
for thread in threads: thread.start(), started.acquire()
os.listdir(os.path.dirname(B))
os.close(a)
for thread in threads: thread.join()`,
	})
}

func TestWritersOnTwoMountsTakeTurns(t *testing.T) {
	runOnTwoMounts(t, map[string]string{
		"appends keep their order": `
for flags in os.O_WRONLY, os.O_RDWR:
    os.truncate(A, 0)
    fds, want = [os.open(path, flags | os.O_APPEND) for path in (A, B)], b""
    for n in range(30):
        line = b"%d " % n * (n * 211 % 2000) + b"\n"
        os.write(fds[n % 2], line)
        want += line
        with open((A, B)[n % 2], "rb") as f: assert f.read() == want, n
    for fd in fds: os.close(fd)`,

		"an open sees the other node's close while this one keeps writing": `
stop, a = threading.Event(), rw(A)
def write():
    while not stop.is_set(): os.pwrite(a, b"a", 0)
threading.Thread(target=write, daemon=True).start()
for n in range(1, 4):
    b = rw(B)
    os.pwrite(b, b"b", 10000 * n), os.close(b)
    fd = os.open(A, os.O_RDONLY)
    assert os.lseek(fd, 0, os.SEEK_END) == 10000 * n + 1 and os.pread(fd, 9, 10000 * n) == b"b"
stop.set()`,

		"a mapped page keeps the other node's bytes": `
a, b = rw(A), rw(B)
os.write(a, b"." * 10), os.fsync(a)
m = mmap.mmap(a, 10)
m[0:1] = b"a"
os.pwrite(b, b"b", 1), os.pwrite(b, b"more", 10), os.fsync(b)
m.flush()
os.pwrite(b, b"B", 0), os.fsync(b)
m[2:3] = b"a"
m.flush()
assert open(B, "rb").read() == b"Bba.......more"`,

		"a mapped page does not undo a truncation": `
a = rw(A)
os.write(a, b"." * 10), os.fsync(a)
m = mmap.mmap(a, 10)
m[0:10:9] = b"aa"
os.truncate(B, 2)
m.flush()
assert open(B, "rb").read() == b"a."`,

		"a mapped page does not undo an append of its own node": `
a = rw(A)
os.write(a, b"." * 4)
m = mmap.mmap(a, 4)
m[0:1] = b"a"
os.write(os.open(A, os.O_WRONLY | os.O_APPEND), b"end")
m[1:2] = b"a"
m.flush()
assert open(B, "rb").read() == os.pread(a, 9, 0) == b"aa..end"`,
	})
}

func TestWritesAndMissingAttributesCostNoCalls(t *testing.T) {
	r := newRig(t, 0)
	f, err := os.Create(r.dir + "/f")
	must(t, err)
	defer f.Close()
	var calls atomic.Int64
	r.beforeEachCall(func(call *filespb.Request) error {
		if call.GetGetXattrs() != nil {
			calls.Add(1)
		}
		return nil
	})
	for range 100 {
		_, err := f.WriteString("a line\n")
		must(t, err)
		_, err = unix.Getxattr(r.dir+"/f", "security.capability", nil)
		fails(t, err, unix.EOPNOTSUPP)
	}
	if calls.Load() > 0 {
		t.Errorf("the mount asked for extended attributes %d times", calls.Load())
	}
}
