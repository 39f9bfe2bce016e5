package bench

import (
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"strake/internal/skiptest"
)

// TestProcessTimeIsTheProcesss has a child use the processor and compares the
// kernel's clock of it with what wait tells.
func TestProcessTimeIsTheProcesss(t *testing.T) {
	cmd := exec.Command("sh", "-c", "i=0; while [ $i -lt 100000 ]; do i=$((i+1)); done; echo; read x")
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		skiptest.Missing(t, "%v", err)
	}
	_, readErr := out.Read(make([]byte, 1))
	got, err := processTime(cmd.Process.Pid)
	peak, memoryErr := peakMemory(cmd.Process.Pid)
	in.Close()
	_ = cmd.Wait()
	if readErr != nil || err != nil || memoryErr != nil {
		t.Fatal(readErr, err, memoryErr)
	}
	waited := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	if got < waited/2 || got > waited+10*time.Millisecond {
		t.Errorf("the clock says %v, wait says %v", got, waited)
	}
	if peak < 100<<10 || peak > 100<<20 {
		t.Errorf("a shell's peak is %d bytes", peak)
	}
	if _, err := processTime(cmd.Process.Pid); err == nil {
		t.Error("an ended process has a clock")
	}
}

func TestListenersAreFoundByAddress(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if found := Listeners([]string{l.Addr().String(), "127.0.0.1:1"}); len(found) != 1 || found[l.Addr().String()] != os.Getpid() {
		t.Errorf("found %v, want this process at %s", found, l.Addr().String())
	}
}

func TestBusyTimeLeavesIdleOut(t *testing.T) {
	stat := procfs.CPUStat{User: 8, Nice: 1, System: 4, Idle: 999, Iowait: 888, IRQ: 2, SoftIRQ: 2, Steal: 3, Guest: 5, GuestNice: 1}
	if got := busy(stat); got != 20*time.Second {
		t.Errorf("got %v, want 20s", got)
	}
	if got, err := machineBusy(); err != nil || got < 0 {
		t.Errorf("this machine: %v, %v", got, err)
	}
}
