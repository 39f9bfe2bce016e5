package filesystems

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"strake/internal/skiptest"
	"strake/proto/filespb"
)

func TestOnlyADatabasesLockFileKeepsToOneMount(t *testing.T) {
	runOnTwoMounts(t, map[string]string{
		"a lock file with LMDB's suffix": `
a, b = (rw(path + "cargo-lock", os.O_CREAT) for path in (A, B))
fcntl.flock(a, EX)
assert refused(fcntl.flock, b, EX | NB)`,

		"a database that two nodes create at once": `
a, b = (rw(path + "db-lock", os.O_CREAT) for path in (A, B))
rw(A + "db", os.O_CREAT)
try: rw(B + "db", os.O_CREAT)
except OSError as e: assert e.errno == errno.EBUSY, e
else: sys.exit("both nodes have the database")`,
	})
}

func TestABackgroundJobCannotWriteUnderALostLock(t *testing.T) {
	r := newRig(t, 0)
	shell := exec.Command("sh", "-c", `cd "$0"; exec 9>lock 8<&0; flock 9; (read go <&8; if echo stale >data; then echo wrote; else echo refused; fi) &`, r.dir)
	in, proceed, err := os.Pipe()
	must(t, err)
	defer proceed.Close()
	result, out, err := os.Pipe()
	must(t, err)
	defer result.Close()
	shell.Stdin, shell.Stdout = in, out
	must(t, errors.Join(shell.Run(), in.Close(), out.Close()))

	// One call ends the session instead, so the next finds it expired.
	must(t, os.Mkdir(r.dir+"/unused", 0o755))
	r.beforeEachCall(func(call *filespb.Request) error {
		if call.GetRemove() != nil {
			call.Op, call.Number = &filespb.Request_CloseSession{CloseSession: &filespb.CloseNodeSession{}}, 0
			r.before.Store(nil)
		}
		return nil
	})
	_ = syscall.Rmdir(r.dir + "/unused")
	must(t, os.WriteFile(r.dir+"/unrelated", nil, 0o644))
	must(t, proceed.Close())
	lines := bufio.NewScanner(result)
	for lines.Scan() { // until the job has exited
		if lines.Text() != "refused" {
			t.Errorf("the job %s", lines.Text())
		}
	}
}

func TestAWriteClearsASetUserIDBitFromAnotherNode(t *testing.T) {
	if os.Getuid() != 0 {
		skiptest.Missing(t, "it needs root, to write as another user")
	}
	runOnTwoMounts(t, map[string]string{"after the open": `
b = rw(B)
os.chmod(A, 0o4777)
def write():
    os.setuid(1002)
    os.write(b, b"new")
assert child(write)() == 0
os.close(b)
os.close(os.open(A, os.O_RDONLY))
assert os.stat(A).st_mode & 0o7777 == 0o777, oct(os.stat(A).st_mode)`})
}
