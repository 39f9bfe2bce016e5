package replica

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"strake/internal/vfs"
	"strake/internal/vfs/faultfs"
	"strake/internal/vfs/memfs"
)

// faultTiming makes the only member of a group elect itself immediately.
var faultTiming = Timing{Heartbeat: 20 * time.Millisecond, Commit: time.Millisecond, RPC: time.Second, Watchdog: time.Minute,
	SnapshotInterval: time.Hour, TrailingLogs: 4, LogFile: 16 << 10}

// runMember runs a member from start to close. The member bootstraps a group of one or resumes from its state, and
// then commits commands with snapshots in between. runMember returns the acknowledged commands and whether the
// process was told to exit.
func runMember(t *testing.T, fs vfs.FS, name string) (acknowledged []string, exited bool) {
	m := newMember(t)
	m.fs, m.timing = fs, faultTiming
	if err := m.open(); err != nil {
		return nil, true
	}
	defer m.stop()
	members := []string{m.addr}
	if m.HasState() {
		members = nil
	}
	if err := m.Start(members); err != nil {
		return nil, true
	}
	leads := false
	eventually(t, "it leads or ends", func() bool {
		leads = m.Leading() == nil
		return leads || len(m.fatal) > 0
	})
	for i := 0; leads && i < 24; i++ {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		command := fmt.Sprintf("%s%d", name, i)
		_, err := m.Propose(ctx, []byte(command))
		if ctx.Err() != nil {
			t.Errorf("propose %d hangs", i)
		}
		cancel()
		if err != nil {
			break
		}
		acknowledged = append(acknowledged, command)
		if i%10 == 9 {
			_ = m.raft.Snapshot().Error() // a failed snapshot only leaves a longer log
		}
	}
	if leads && len(acknowledged) < 24 {
		eventually(t, "a member that refuses ends", func() bool { return len(m.fatal) > 0 })
	}
	return acknowledged, len(m.fatal) > 0
}

// TestAMemberWhoseDiskFailsAtAnyCallExitsAndLosesNothing fails the n-th disk call, for every call of a member's run.
// No acknowledged command may be lost, no call may hang, no goroutine may leak (see TestMain), and a member that
// can't write must exit.
func TestAMemberWhoseDiskFailsAtAnyCallExitsAndLosesNothing(t *testing.T) {
	whole := faultfs.NewFault(memfs.New(memfs.Options{}))
	t.Run("without", func(t *testing.T) { // returns when its parallel subtest has ended
		t.Run("faults", func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				if acknowledged, exited := runMember(t, whole, "a"); len(acknowledged) != 24 || exited {
					t.Fatalf("%d acknowledged, ended %v", len(acknowledged), exited)
				}
			})
		})
	})
	calls, step := whole.Ops(), int64(1)
	if testing.Short() {
		step = 11
	}
	var exits atomic.Int64
	t.Run("call", func(t *testing.T) {
		for n := int64(1); n <= calls; n += step {
			t.Run(fmt.Sprint(n), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					mem := memfs.New(memfs.Options{})
					fault := faultfs.NewFault(mem)
					fault.FailAt(n, syscall.EIO)
					acknowledged, exited := runMember(t, fault, "a")
					if exited {
						exits.Add(1)
					}
					verifyRestart(t, mem.Crash(nil, 0), acknowledged)
				})
			})
		}
	})
	if exits.Load() == 0 {
		t.Errorf("none of %d faults ended a member", calls)
	}
}

// verifyRestart starts a member on the disk that a crash left, and checks that it has all acknowledged
// commands in order.
func verifyRestart(t *testing.T, fs vfs.FS, acknowledged []string) {
	t.Helper()
	m := newMember(t)
	m.fs, m.timing = fs, faultTiming
	if marker, err := readMarker(fs); err == nil && marker.Member != "" {
		m.addr = marker.Member
	}
	if err := m.open(); err != nil {
		t.Fatalf("what the fault left can't be opened: %v", err)
	}
	var members []string
	if !m.HasState() {
		if len(acknowledged) > 0 || m.Wiped() {
			t.Fatalf("%d commands were acknowledged, wiped %v, and there is no state", len(acknowledged), m.Wiped())
		}
		members = []string{m.addr} // the bootstrap did not complete, so repeat it
	}
	if err := m.Start(members); err != nil {
		t.Fatal(err)
	}
	leaderOf(t, m)
	got := m.list.all()
	if len(got) < len(acknowledged) || !slices.Equal(got[:len(acknowledged)], acknowledged) {
		t.Fatalf("acknowledged %q, got %q", acknowledged, got)
	}
}
