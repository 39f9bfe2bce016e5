package slurm

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"strake/internal/skiptest"
)

func TestAJobDoesNotInheritWhatAnEarlierOneWithItsIDHasLeft(t *testing.T) {
	jobs := &queue{jobs: map[JobID]Job{7: {ID: 7, State: running, UID: bob}}}
	n := Node{Site: Site{Slurm: jobs, Logger: slog.New(slog.DiscardHandler)}, Dir: t.TempDir()}
	if os.Getuid() != 0 {
		skiptest.Missing(t, "unmounting needs root")
	}
	if err := errors.Join(makeDirs(n.path(7)), writeLines(n.path(7, environmentFile), "export ", []string{"STRAKE_TENANT=vision"})); err != nil {
		t.Fatal(err)
	}
	if _, err := n.Prolog(t.Context(), 7); errors.Is(err, syscall.EPERM) {
		skiptest.Missing(t, "unmounting needs CAP_SYS_ADMIN")
	} else if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(n.path(7)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the earlier job's directory remains: %v", err)
	}
}

// TestTheUserCannotChangeTheJobsDirectory checks I6.
func TestTheUserCannotChangeTheJobsDirectory(t *testing.T) {
	if os.Getuid() != 0 {
		skiptest.Missing(t, "acting as other users needs root")
	}
	n, job := Node{Dir: t.TempDir()}, Job{ID: 7, UID: alice, GID: speechGroup}
	if err := errors.Join(makeDirs(filepath.Dir(n.Dir), n.Dir, n.path(7)), n.makeMountDirs(job)); errors.Is(err, syscall.ENOTSUP) {
		skiptest.Missing(t, "%v", err)
	} else if err != nil {
		t.Fatal(err)
	}
	prefetch := exec.Command("true")
	if err := errors.Join(startDetached(prefetch, n.path(7, prefetchDir, "a@1"), job, nil), prefetch.Wait()); err != nil {
		t.Fatal(err)
	}
	can := func(uid uint32, script string) bool {
		cmd := exec.Command("sh", "-c", script)
		cmd.Dir, cmd.SysProcAttr = n.path(7), &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: job.GID}}
		return cmd.Run() == nil
	}
	for script, allowed := range map[string]bool{
		"ls datasets": true, "echo >>logs/" + mountLog: true, "cat prefetch/a@1.log": true,
		"ln -s / datasets/a@1": false, "chmod 777 datasets": false, "mkdir logs/x": false, "rm -f logs/" + mountLog: false, "echo >>prefetch/a@1.log": false,
	} {
		if own, other := can(alice, script), can(bob, script); own != allowed || other {
			t.Errorf("%s: the job's user may: %v; another of the group may: %v", script, own, other)
		}
	}
}
