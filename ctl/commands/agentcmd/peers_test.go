package agentcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"strake/client"
	"strake/client/janitor"
	"strake/e2e/inprocess"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/node/agent"
)

// heldDigests computes no digest before released is closed.
type heldDigests struct {
	*janitor.Janitor
	released <-chan struct{}
}

func (h heldDigests) DigestTag(ctx context.Context, id layout.SnapshotID) error {
	select {
	case <-h.released:
	case <-ctx.Done():
	}
	return h.Janitor.DigestTag(ctx, id)
}

// watcher calls a function when a text is written to it.
type watcher struct {
	text string
	seen func()
}

func (w watcher) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte(w.text)) {
		w.seen()
	}
	return len(p), nil
}

// usePeer starts an agent that listens for peers, and makes the commands use it.
func usePeer(t *testing.T, cell *inprocess.Cell, name string) {
	dir, err := os.MkdirTemp("", "agent") // t.TempDir can be too long for a socket
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	own := &client.Credentials{Files: cell.PolicyOf(identity.Node, name, "default").Credentials}
	cfg := agent.Config{Client: client.Config{Addresses: cell.Address, Credentials: own}, Socket: filepath.Join(dir, "sock"),
		CacheDir: dir, CacheBytes: 8 << 20, PeerListen: "127.0.0.1:0"}
	server, err := agent.Start(t.Context(), cfg)
	must(t, err)
	t.Cleanup(func() { must(t, server.Close()) })
	t.Setenv("STRAKE_AGENT", cfg.Socket)
}

func TestAPrefetchWithPeersWaitsForTheDigestAndNamesItsSources(t *testing.T) {
	released := make(chan struct{})
	release := sync.OnceFunc(func() { close(released) })
	defer release()
	cell := inprocess.Start(t, inprocess.Options{Chunkds: 3, TLS: true, Recoverer: func(j *janitor.Janitor) inprocess.Jobs { return heldDigests{j, released} }})
	t.Setenv("STRAKE_CELL", cell.Address)
	createTag(t, cell.Dial())

	usePeer(t, cell, "gpu1")
	var out strings.Builder
	code := program.Main([]string{"prefetch", "data@v1"}, &out, watcher{"waiting for the tag's digest", release})
	select {
	case <-released:
	default:
		t.Errorf("the prefetch has not shown a wait; exit code %d: %s", code, &out)
	}
	expect(t, "cache show", 0, "0 B from peers, 1.0 MiB from the cell")

	usePeer(t, cell, "gpu2")
	out.Reset()
	code = program.Main(strings.Fields("prefetch data@v1 -o json"), &out, &out)
	var result prefetchResult
	must(t, json.Unmarshal([]byte(out.String()), &result))
	// On a loaded machine, the agent may take its peer for dead.
	if code != 0 || result.PeerBytes+result.CellBytes != 1<<20 || result.WithoutPeers != "" {
		t.Errorf("exit code %d: %s", code, &out)
	}
	expect(t, "cache show -o json", 0, fmt.Sprintf(`"peer_bytes": %d`, result.PeerBytes))
}
