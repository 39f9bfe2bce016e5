package client

import (
	"testing"

	"strake/internal/layout"
)

// TestAJanitorIsAChunkServerUnlessItHasAnOwner, as that of a reader has.
func TestAJanitorIsAChunkServerUnlessItHasAnOwner(t *testing.T) {
	for owner, want := range map[string]bool{"": true, "a reader": false} {
		if got := NewJanitor(Config{Owner: owner}).configAs("recovery").Owner; layout.IsJob(got) != want {
			t.Errorf("with the owner %q it is called %q", owner, got)
		}
	}
}
