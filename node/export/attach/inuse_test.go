package attach

import (
	"fmt"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAMountIsFoundByTheNumberOfItsDevice(t *testing.T) {
	var proc unix.Stat_t
	if err := unix.Stat("/proc", &proc); err != nil {
		t.Fatal(err)
	}
	for number, want := range map[string]string{fmt.Sprintf("%d:%d", unix.Major(proc.Dev), unix.Minor(proc.Dev)): "/proc", "4095:1048575": ""} {
		if got := mountedAt(map[string]bool{number: true}); got != want {
			t.Errorf("device %s: got %q, want %q", number, got, want)
		}
	}
}
