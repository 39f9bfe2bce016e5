package nvmet

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"strake/client"
	"strake/internal/task"
	"strake/node/export"
)

// The tests in e2e/guest run gateways against a real kernel.

const (
	testHost = "nqn.2014-08.org.nvmexpress:uuid:2c1d1f4e-6a5b-4c1b-9d3e-000000000001"
	// testSecret is 32 zero bytes and their checksum.
	testSecret = "DHHC-1:00:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAACtVQoZ:"
)

func TestHostsFileAcceptsCommentsAndWindowsLineEnds(t *testing.T) {
	hosts, err := ParseHosts([]byte("\ufeff# hosts\r\n\r\n" + testHost + "\t" + testSecret + " " + testSecret + " # one\r\nnqn.2026-01.org.example:two"))
	if err != nil || len(hosts) != 2 || hosts[0] != (Host{testHost, testSecret, testSecret}) {
		t.Fatalf("got %v, %v", hosts, err)
	}
	if !Authenticated(hosts[:1]) || Authenticated(hosts) || Authenticated(nil) {
		t.Error("a list is authenticated only if it has hosts and each has a secret")
	}
}

func TestHostsFileErrorsNameTheLineAndNoSecret(t *testing.T) {
	for file, want := range map[string]string{
		"# nobody\n":               "no host",
		"\n" + testSecret:          "line 2: the host name is not an NQN",
		"nqn.2026-01.a/../b":       "not an NQN",
		testHost + " a b c":        "too many fields",
		testHost + " DHHC-1:00:A:": "host's secret",
		testHost + " " + strings.Replace(testSecret, "AAAA", "BAAA", 1): "host's secret",
		testHost + " " + testSecret + " " + testSecret[:50]:             "controller's secret",
	} {
		_, err := ParseHosts([]byte(file))
		if !errors.Is(err, client.ErrInvalidArgument) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "AAAA") {
			t.Errorf("%q: got %v, want %q", file, err, want)
		}
	}
}

func FuzzParseHosts(f *testing.F) {
	f.Add([]byte(testHost + " " + testSecret + "\n"))
	f.Fuzz(func(t *testing.T, file []byte) {
		hosts, err := ParseHosts(file)
		if err == nil && len(hosts) == 0 {
			t.Error("accepted a file that would admit every host")
		}
		for _, h := range hosts {
			if hostNamed(h.NQN).name() != h.NQN {
				t.Errorf("%q is not a directory name", h.NQN)
			}
		}
	})
}

func TestIdentityIsFrozen(t *testing.T) {
	got := identify("00000000000000ab", "team/train", 7)
	if want := (identity{"nqn.2026-01.strake:00000000000000ab:team:train", "b6d3c171ba702519736b", "2c3f3ff0-9552-859d-9942-72c3ea935c4e"}); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	for _, other := range []identity{identify("00000000000000ac", "team/train", 7), identify("00000000000000ab", "team/train", 8), identify("00000000000000ab", "team/train@a", 7)} {
		if other.uuid == got.uuid {
			t.Errorf("%v shares its UUID with %v", other, got)
		}
	}
	long := strings.Repeat("x", 250)
	if a, b := identify("c", long+"a", 1).nqn, identify("c", long+"b", 1).nqn; len(a) > maxNQN || a == b {
		t.Errorf("long names give %q and %q", a, b)
	}
}

func TestResolveAddress(t *testing.T) {
	for address, want := range map[string]string{
		"192.0.2.1": "192.0.2.1:4420", "192.0.2.1:1": "192.0.2.1:1", ":4421": "0.0.0.0:4421", "::1": "[::1]:4420", "[::1]": "[::1]:4420",
		"127.0.0.1:0": "invalid-argument", "127.0.0.1:65536": "invalid-argument",
	} {
		resolved, err := ResolveAddress(t.Context(), address)
		got := fmt.Sprint(resolved)
		if err != nil {
			got = client.KindOf(err).String()
		}
		if got != want {
			t.Errorf("%q: got %s, want %s", address, got, want)
		}
	}
}

// fixedVolume answers every request with err, which also fences it.
type fixedVolume struct {
	export.Disk
	err error
}

func (v fixedVolume) Read(context.Context, []byte, int64) error        { return v.err }
func (v fixedVolume) Write(context.Context, []byte, int64, bool) error { return v.err }
func (v fixedVolume) Err() error                                       { return v.err }

func TestGateServesReadsOnlyWithARecentProofOfTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate("v", 4096, true, nil)
		read := func() <-chan error {
			done := make(chan error, 1)
			go func() { done <- g.Read(t.Context(), make([]byte, 1), 0) }()
			synctest.Wait()
			return done
		}
		if err := <-read(); !errors.Is(err, client.ErrLeaseLost) {
			t.Fatalf("a standby's read: got %v", err)
		}
		g.open(fixedVolume{})
		waiting := read()
		g.confirmLease(task.Real.LeaseNow().Add(-leaseWindow))
		if synctest.Wait(); len(waiting) != 0 {
			t.Fatal("a read was served after a proof that was too old")
		}
		g.confirmLease(task.Real.LeaseNow())
		time.Sleep(leaseWindow - time.Second)
		if err := errors.Join(<-waiting, g.Write(t.Context(), make([]byte, 1), 0, false)); err != nil {
			t.Fatal(err)
		}
		if time.Sleep(leaseWindow - time.Second); len(read()) != 1 {
			t.Fatal("a completed write did not prove the lease")
		}
		time.Sleep(time.Second)
		waiting = read()
		if g.shut(); <-waiting == nil {
			t.Fatal("a read was served after the window had ended")
		}
	})
}

func TestGateReportsAFenceBeforeTheRequestFails(t *testing.T) {
	var reported error
	g := newGate("v", 4096, false, func(err error) { reported = err })
	g.open(fixedVolume{err: client.ErrLeaseLost})
	if err := g.Write(t.Context(), make([]byte, 1), 0, false); err == nil || reported != client.ErrLeaseLost {
		t.Errorf("got %v, and %v was reported", err, reported)
	}
}
