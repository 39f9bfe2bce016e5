package guest_test

import (
	"testing"

	"strake/e2e/guest"
	"strake/internal/skiptest"
)

// TestWindows checks that the guest's kernel either obeys a limit on the receive window, or is not trusted with
// one. The guest's test skips itself in the second case, in which senders pace.
func TestWindows(t *testing.T) {
	if *cache == "" {
		skiptest.RunBy(t, "test-kernel")
	}
	dir := t.TempDir()
	withTests, err := image.With(t.Context(), dir,
		build(t, dir, "network.test", "test", "-c", "strake/internal/network"),
		build(t, dir, "transport.test", "test", "-c", "strake/proto/transport"))
	must(t, err)
	m := bootMachines(t, guest.Options{Image: withTests})[0]
	t.Log(m.sh(t, `
		uname -r
		go_test network.test -test.run Window\|TheSenderSeesALimit
		go_test transport.test -test.run Pace`))
}
