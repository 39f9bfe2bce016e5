package e2e

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"strake/internal/skiptest"
)

// TestUsersOfASharedMachine runs a cell with TLS and an agent for two tenants, with real users,
// in namespaces of its own.
func TestUsersOfASharedMachine(t *testing.T) {
	t.Parallel()
	isolate := []string{"--mount", "--net", "--pid", "--mount-proc", "--kill-child"}
	const needs = "test -c /dev/fuse && type setpriv ip && mount -t tmpfs tmpfs /etc"
	if out, err := exec.Command("unshare", append(isolate, "bash", "-c", needs)...).CombinedOutput(); err != nil {
		skiptest.Missing(t, "it needs root, namespaces, FUSE, setpriv and ip: %v: %s", err, out)
	}
	cmd := exec.CommandContext(t.Context(), "unshare", append(isolate, "bash", "testdata/users.sh", binary(t))...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
