package fusemount

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"strake/internal/skiptest"
)

func TestAMountForAnotherUserSeesProcessesThatProcHidesFromThatUser(t *testing.T) {
	const inChild, user = "STRAKE_TEST_HIDEPID", 61000
	if os.Getenv(inChild) == "" {
		if exec.Command("unshare", "--mount", "--mount-proc", "true").Run() != nil {
			skiptest.Unsupported(t, skiptest.Kernel, "it needs the right to mount /proc in a namespace of its own")
		}
		child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env, child.SysProcAttr = append(os.Environ(), inChild+"=1"), &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
		if out, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	err := errors.Join(syscall.Mount("proc", "/proc", "proc", 0, "hidepid=2"),
		syscall.Setgroups(nil), syscall.Setresgid(user, user, user), syscall.Setresuid(user, user, 0))
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Setresuid(0, 0, 0)
	hidden := uint32(os.Getppid())
	if ProcessOf(hidden) != hidden || statOf(hidden) == (threadStat{}) {
		t.Error("the process is taken for gone")
	}
	if os.Geteuid() != user {
		t.Errorf("the mount has stayed user %d", os.Geteuid())
	}
}

func TestOnlyAProcessThatRunsHasARunnableThread(t *testing.T) {
	if !HasRunnableThread(uint32(os.Getpid())) {
		t.Error("the thread that asks is not found")
	}
	child := exec.Command("true")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer child.Wait()
	if err := unix.Waitid(unix.P_PID, child.Process.Pid, nil, unix.WEXITED|unix.WNOWAIT, nil); err != nil {
		t.Fatal(err)
	}
	if HasRunnableThread(uint32(child.Process.Pid)) {
		t.Error("a zombie has one")
	}
}
