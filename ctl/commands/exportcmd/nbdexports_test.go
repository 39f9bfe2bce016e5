package exportcmd

import (
	"bytes"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"strake/client"
	"strake/ctl/cli"
	"strake/e2e/inprocess"
	"strake/internal/network/memnet"
	"strake/node/export"
	"strake/node/export/nbd"
)

// withVolume runs a test on fake time, in a cell that has the volume v.
func withVolume(t *testing.T, test func(*testing.T, *inprocess.Cell)) {
	synctest.Test(t, func(t *testing.T) {
		c := inprocess.Start(t, inprocess.Options{Chunkds: 2, Network: memnet.New()})
		if _, err := c.Dial().CreateVolume(t.Context(), "v", client.VolumeOptions{Size: 1 << 20}); err != nil {
			t.Fatal(err)
		}
		test(t, c)
	})
}

func otherWriter(t *testing.T, c *inprocess.Cell) *client.Volume {
	t.Helper()
	v, err := c.Dial().Open(t.Context(), "v", client.OpenOptions{Write: true, Force: true})
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestAServerOutlastsTheLeasesOfItsPredecessor(t *testing.T) {
	withVolume(t, func(t *testing.T, c *inprocess.Cell) {
		predecessor := otherWriter(t, c)
		e := newExports(t.Context(), c.Dial(), export.Options{Logger: slog.New(slog.DiscardHandler)})
		defer e.close(t.Context())
		if err := e.start([]string{"v"}); !errors.Is(err, client.ErrLeaseHeld) {
			t.Errorf("beside a live writer: got %v, want that the lease is held", err)
		}
		const sessionTTL = 6 * time.Second
		time.AfterFunc(sessionTTL, func() { predecessor.Close() })
		if err := e.start([]string{"gone", "v"}); err != nil || e.open["v"] == nil {
			t.Errorf("v is not exported: %v", err)
		}
	})
}

func TestALineWithAnInvalidNameExportsNothing(t *testing.T) {
	withVolume(t, func(t *testing.T, c *inprocess.Cell) {
		file := filepath.Join(t.TempDir(), "exports")
		if err := os.WriteFile(file, []byte("a b # Old d\nOld c\n\ne\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		list := exportList{app: &app{new(cli.App)}, cell: c.Dial(), file: file, log: slog.New(slog.DiscardHandler)}
		names, err := list.read()
		if want := []string{"a", "b", "e"}; err != nil || !slices.Equal(names, want) {
			t.Errorf("got %q, %v; want %q", names, err, want)
		}
	})
}

// askFor makes an NBD client ask a server about the export v, and leave.
func askFor(t *testing.T, server *nbd.Server) {
	const flags, info, abort = "\x00\x00\x00\x01", "IHAVEOPT\x00\x00\x00\x06\x00\x00\x00\x07\x00\x00\x00\x01v\x00\x00", "IHAVEOPT\x00\x00\x00\x02\x00\x00\x00\x00"
	near, far := net.Pipe()
	go near.Write([]byte(flags + info + abort))
	go new(bytes.Buffer).ReadFrom(near)
	_ = server.ServeConn(t.Context(), far) // The test looks at the log.
}

func TestAFencedExportStaysDownAndLogsOneRemedy(t *testing.T) {
	withVolume(t, func(t *testing.T, c *inprocess.Cell) {
		var log bytes.Buffer
		logger, names := slog.New(slog.NewTextHandler(&log, nil)), []string{"v"}
		e := newExports(t.Context(), c.Dial(), export.Options{Logger: logger, Reconnect: true})
		defer e.close(t.Context())
		if err := e.start(names); err != nil {
			t.Fatal(err)
		}
		server := nbd.NewServer(e.disks(names), logger)
		if err := otherWriter(t, c).Close(); err != nil {
			t.Fatal(err)
		}
		askFor(t, server)
		time.AfterFunc(time.Minute, e.cancel)
		e.follow(e.ctx, server, names, func() ([]string, error) { return names, nil })
		if e.open["v"].Err() == nil {
			t.Error("the export is served again, although another writer had the volume")
		}
		var remedies []string
		for line := range strings.Lines(log.String()) {
			if strings.Contains(line, "restart") || strings.Contains(line, "--exports") {
				remedies = append(remedies, line)
			}
		}
		if len(remedies) != 1 || !strings.Contains(remedies[0], "stop its clients") {
			t.Errorf("got the remedies %q, want one", remedies)
		}
	})
}
