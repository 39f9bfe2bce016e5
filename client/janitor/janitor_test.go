package janitor

import (
	"testing"

	"strake/client"
	"strake/internal/layout"
)

func TestAJanitorIsAChunkServerUnlessItHasAnOwner(t *testing.T) {
	for owner, want := range map[string]bool{"": true, "a reader": false} {
		if got := New(client.Config{Owner: owner}).configAs("recovery").Owner; layout.IsJob(got) != want {
			t.Errorf("with the owner %q it is called %q", owner, got)
		}
	}
}
