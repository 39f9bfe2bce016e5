package datasetcmd

import (
	"testing"

	"strake/internal/errs"
)

// The tests in e2e/slurm mount for other users.
func TestAMalformedUserIsRefused(t *testing.T) {
	for _, text := range []string{"alice", "1000", "1000:", "1000:staff", "-1:0", "4294967295:0", "1000:1000,x"} {
		if _, err := parseMountUser(text); errs.KindOf(err) != errs.InvalidArgument {
			t.Errorf("--user %s: got %v", text, err)
		}
	}
}
