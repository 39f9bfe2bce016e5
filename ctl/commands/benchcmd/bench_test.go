package benchcmd

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// TestARecordedCommandIsReadBackByAShell: patterns, spaces and quotes stay what they are.
func TestARecordedCommandIsReadBackByAShell(t *testing.T) {
	args := []string{"bench", "--case", "randread-*,seqread-4m", "--dir", "it's here", "--volume", "", "--cell=$HOME;ls", "~", "a\\b\n", `"`, "#"}
	out, err := exec.Command("sh", "-c", "printf '%s\\0' "+shellWords(args)).Output()
	if got := strings.Split(string(out), "\x00"); err != nil || !slices.Equal(got[:len(got)-1], args) {
		t.Errorf("a shell reads %q of %s, want %q; %v", got, shellWords(args), args, err)
	}
	if got := shellWords([]string{"bench", "--case", "seqread-4m,shuffle", "--seconds=0.5"}); got != "bench --case seqread-4m,shuffle --seconds=0.5" {
		t.Errorf("plain words are written as %s", got)
	}
}
