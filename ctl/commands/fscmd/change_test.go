package fscmd

import (
	"testing"

	"strake/client"
)

func TestShrinkingNeedsAConfirmationUnlessTheFilesAreKnownToFit(t *testing.T) {
	for _, c := range []struct {
		state   string
		used    uint64
		size    int64
		refused bool
	}{{"serving", 40, 50, false}, {"serving", 60, 50, true}, {"starting", 0, 50, true}, {"failing", 0, 50, true}, {"starting", 0, 200, false}} {
		err := checkShrinking(client.FileSystemInfo{State: c.state, UsedBytes: c.used, Size: 100}, c.size)
		if (err != nil) != c.refused {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
