package fusemount

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// ended returns a process that has run a script and has not been waited for. /proc shows it as it shows one
// whose files the kernel is closing.
func ended(t *testing.T, script string) uint32 {
	cmd := exec.Command("sh", "-c", script)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() })
	for unix.Waitid(unix.P_PID, cmd.Process.Pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil) == unix.EINTR {
	}
	return uint32(cmd.Process.Pid)
}

func TestHowLongARequestWaitsDependsOnTheFateOfItsProcess(t *testing.T) {
	const outage = time.Hour
	for name, c := range map[string]struct {
		thread        uint32
		first, second time.Duration
	}{
		"running":    {uint32(os.Getpid()), outage, outage},
		"invisible":  {0, outage, outage},
		"exited":     {ended(t, "exit 0"), exitTimeout, killInterval},
		"failed":     {ended(t, "exit 3"), exitTimeout, killInterval},
		"terminated": {ended(t, "kill $$"), killInterval, killInterval},
	} {
		synctest.Test(t, func(t *testing.T) {
			requests := NewRequests(t.Context(), 0, nil, slog.New(slog.DiscardHandler))
			defer requests.Close()
			for _, want := range []time.Duration{c.first, c.second} {
				began := time.Now()
				requests.Run(&fuse.InHeader{Caller: fuse.Caller{Pid: c.thread}}, func(ctx context.Context) error {
					select {
					case <-ctx.Done():
					case <-time.After(outage):
					}
					return ctx.Err()
				})
				if waited := time.Since(began); waited != want {
					t.Errorf("%s: a request waited for %v, want %v", name, waited, want)
				}
			}
		})
	}
}
