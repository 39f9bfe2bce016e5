package layout

import (
	"slices"
	"testing"
)

func TestTheReasonOfABlockedRecoveryKeepsItsSilentServers(t *testing.T) {
	for _, servers := range [][]ServerID{nil, {7}, {3, 12}} {
		if got := SilentServers(BlockedBySilence(servers, "shard 5/1 on server 9: no answer")); !slices.Equal(got, servers) {
			t.Errorf("got %v, want %v", got, servers)
		}
	}
}
