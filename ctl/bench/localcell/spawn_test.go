package localcell

import (
	"os/exec"
	"syscall"
	"testing"
)

// cat returns a command that runs until its input is closed, and the function that closes it.
func cat(t *testing.T) (*exec.Cmd, func() error) {
	cmd := exec.Command("cat")
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	return cmd, in.Close
}

func TestCloseKillsOnlyTheSpawnersProcesses(t *testing.T) {
	for range 20 { // a Spawner usually, but not always, takes the thread that started the other process
		other, endOther := cat(t)
		other.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		if err := other.Start(); err != nil {
			t.Fatal(err)
		}
		s := NewSpawner()
		own, endOwn := cat(t)
		if err := s.Start(own, false); err != nil {
			t.Fatal(err)
		}
		s.Close()
		endOwn()
		if own.Wait() == nil {
			t.Error("the Spawner's process was not killed")
		}
		endOther()
		if err := other.Wait(); err != nil {
			t.Fatalf("another process ended with the Spawner: %v", err)
		}
	}
}
