package e2e

import (
	"net"
	"path/filepath"
	"strings"
	"testing"

	"strake/client"
	"strake/ctl/bench/localcell"
)

// TestARollingRestartStopsAtTheFirstBrokenServer follows the manual, which goes on to the next server
// when strake status exits with 0.
func TestARollingRestartStopsAtTheFirstBrokenServer(t *testing.T) {
	c := start(t, localcell.Options{Meta: 3, Chunkds: 3})
	restartBroken := func(p *localcell.Process, setting ...string) {
		expectProblem := func(when string) {
			result, err := c.Run(t.Context(), "status")
			check(t, err)
			if result.Code == 0 {
				t.Errorf("status exits with 0 after %s %s", p.Name, when)
			}
		}
		check(t, p.Stop())
		expectProblem("has stopped")
		check(t, p.Restart(setting...))
		p.MayExit()
		<-p.Ended()
		expectProblem("has failed to start with " + strings.Join(setting, " "))
		check(t, p.Restart())
		check(t, c.WaitStatus(t.Context(), "healthy", func(s client.CellStatus) bool { return len(s.Problems) == 0 }))
	}
	portInUse := c.Chunkds[2].Addr
	restartBroken(c.Chunkds[0], "--memory", "256MiB", "--checksum-cache", "260MiB")
	restartBroken(c.Chunkds[1], "--metrics", portInUse)
	for _, p := range c.Metas { // At least one of them is the leader when it stops.
		restartBroken(p, "--metrics", portInUse)
	}
}

func TestServersReportReadinessWithAndWithoutALeader(t *testing.T) {
	c := start(t, localcell.Options{Meta: 3, Chunkds: 1})
	path := filepath.Join(t.TempDir(), "n")
	socket, err := net.ListenPacket("unixgram", path)
	check(t, err)
	defer socket.Close()
	t.Setenv("NOTIFY_SOCKET", path)
	expect := func(want string) {
		t.Helper()
		message := make([]byte, 64)
		n, _, err := socket.ReadFrom(message)
		check(t, err)
		if got := string(message[:n]); got != want {
			t.Fatalf("got the notification %q, want %q", got, want)
		}
	}
	chunkd := c.Chunkds[0]
	check(t, chunkd.Stop())
	check(t, chunkd.Restart())
	expect("READY=1")

	for _, p := range c.Servers() {
		check(t, p.Kill())
	}
	for _, p := range []*localcell.Process{chunkd, c.Metas[0]} {
		check(t, p.Restart("--metrics", "127.0.0.1:99999"))
		p.MayExit()
		<-p.Ended()
		// A notification from the failed start would arrive before this marker.
		_, err := socket.WriteTo([]byte("marker"), socket.LocalAddr())
		check(t, err)
		expect("marker")
		check(t, p.Restart())
		expect("READY=1")
	}
}

func TestWritersLeaveAServerBeforeItStops(t *testing.T) {
	c := start(t, localcell.Options{Chunkds: 6})
	create(t, c, "v", volumeBlocks)
	cell, err := client.Dial(t.Context(), client.Config{Addresses: c.Cell})
	check(t, err)
	defer cell.Close()
	v, err := cell.Open(t.Context(), "v", client.OpenOptions{Write: true})
	check(t, err)
	_, err = v.WriteAt(make([]byte, 256<<10), 0) // It is not flushed, so a failover would send it again.
	check(t, err)
	check(t, c.Chunkds[0].Stop())
	_, err = v.WriteAt(make([]byte, 256<<10), 0)
	check(t, err)
	check(t, v.Flush(t.Context()))
	gaveUp := strings.Contains(c.Chunkds[0].Tail(20), "stopping although")
	if moved := v.Stats().Moves; moved != 0 && !gaveUp { // On a very slow machine, the 5 s may pass.
		t.Errorf("the writer has failed over %d times", moved)
	}
	check(t, v.Close())
}
