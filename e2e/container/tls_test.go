package container_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"strake/e2e/container"
	"strake/internal/identity"
)

// TestMoveToTLSUnderLoad follows "Move a running cell to TLS" in docs/guides/certificates.md. A client
// of the last release works until the clients move, and one with TLS from then on.
func TestMoveToTLSUnderLoad(t *testing.T) {
	ctx, oldClient := t.Context(), images(t).Loader
	previous, _, err := stage.engine.BuildPrevious(ctx, stage.dir)
	if errors.Is(err, container.ErrNoPrevious) {
		t.Logf("*** the old client is this build without credentials: %v ***", err)
	} else {
		must(t, err)
		oldClient = previous.Loader
	}
	c := start(t, container.Options{Chunkds: 4, Credentials: true})
	first := c.Metas[0]
	inside := func(n *container.Node, args ...string) string {
		t.Helper()
		out, err := n.Exec(ctx, append(args, "--credentials", identity.SystemDir)...)
		must(t, err)
		return out
	}

	old := startLoadOf(t, c, oldClient)
	c.RunFlags = []string{"--credentials", identity.None}
	inside(first, "ca", "init")
	replaceAll(t, c, old, stage.images.Strake, []*container.Node{first})
	for _, n := range c.Servers()[1:] {
		roles := "chunk"
		if slices.Contains(c.Metas, n) {
			roles = "meta,admin"
		}
		inside(n, "server", "join", "--token", inside(first, "ca", "token", "--role", roles))
		replaceAll(t, c, old, stage.images.Strake, []*container.Node{n})
	}
	c.RunFlags = nil
	stopSharing := c.ShareCredentials(first)
	secured := startLoad(t, c)
	old.end()

	for _, n := range c.Servers() {
		n.RequireTLS()
	}
	replaceAll(t, c, secured, stage.images.Strake, c.Metas, c.Chunkds)
	secured.end()

	stopSharing()
	late := c.LoadOf(ctx, oldClient, "late", "write", "--volume", "late", "--blocks", "16")
	code, err := late.Wait(ctx)
	if log := late.Log(ctx, 5); err != nil || code == 0 || !strings.Contains(log, "requires a certificate") {
		t.Errorf("a client without a certificate after the move: exit %d, %v: %s", code, err, log)
	}
}
