package badlinks

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/files/node"
	"strake/files/paths"
	"strake/internal/layout"
	"strake/internal/task"
)

const (
	mib = 1 << 20
	// promised is the time within which work goes on, and status names the link.
	promised = 30 * time.Second
	faulty   = " has a faulty network link"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// user works in the file system "fs" through two nodes, and watches the cell.
type user struct {
	t       *testing.T
	admin   *client.Cell
	nodes   []paths.Walker
	content []byte
	saved   int
}

func newUser(t *testing.T, dial func() *client.Cell) *user {
	u := &user{t: t, admin: dial(), content: make([]byte, mib)}
	rand.Read(u.content)
	_, err := u.admin.CreateFileSystem(t.Context(), "fs", client.FileSystemOptions{Size: 1 << 30, K: 3, M: 2})
	must(t, err)
	u.nodes = []paths.Walker{u.mount(dial()), u.mount(dial())}
	must(t, u.work(t.Context()))
	return u
}

func (u *user) mount(cell *client.Cell) paths.Walker {
	fs, err := node.Open(u.t.Context(), node.Config{RT: task.Real, Log: slog.New(slog.DiscardHandler), Cell: cell.Internal().Files(),
		Name: layout.VolumeName{Volume: "fs"}, Owner: "a test"})
	must(u.t, err)
	u.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		fs.Close(ctx)
	})
	return paths.Walker{FS: fs}
}

// work saves a new file, and reads it and the first one on both nodes.
func (u *user) work(ctx context.Context) error {
	u.saved++
	name := fmt.Sprint(u.saved)
	err := u.save(ctx, u.nodes[0], name)
	for _, n := range u.nodes {
		err = errors.Join(err, u.load(ctx, n, name), u.load(ctx, n, "1"))
	}
	return err
}

func (u *user) save(ctx context.Context, n paths.Walker, name string) error {
	h, err := n.Open(ctx, name, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = h.WriteAt(ctx, u.content, 0)
	return errors.Join(err, h.Close(ctx))
}

func (u *user) load(ctx context.Context, n paths.Walker, name string) error {
	h, err := n.Open(ctx, name, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer h.Close(ctx)
	got := make([]byte, len(u.content))
	if _, err = h.ReadAt(ctx, got, 0); err == nil && !bytes.Equal(got, u.content) {
		err = fmt.Errorf("file %s has wrong bytes", name)
	}
	return err
}

// until polls a condition, and fails the test when ctx ends first.
func (u *user) until(ctx context.Context, what string, holds func() bool) {
	u.t.Helper()
	for !holds() {
		if task.Real.Sleep(ctx, 500*time.Millisecond) != nil {
			u.t.Fatalf("not in time: %s; the problems are %q", what, u.status().Problems)
		}
	}
}

func (u *user) status() client.CellStatus {
	u.t.Helper()
	status, err := u.admin.Status(u.t.Context())
	must(u.t, err)
	return status
}

// reportsOnly reports whether status has a problem that contains text, and none about another chunk server or a drive.
// The server with that ID may have further problems, such as server_unreachable.
func (u *user) reportsOnly(text string, id uint64) bool {
	problems := u.status().Problems
	wanted := func(p string) bool { return strings.Contains(p, text) }
	wrong := func(p string) bool {
		return strings.HasPrefix(p, "device") || strings.HasPrefix(p, "chunk server") && !strings.HasPrefix(p, fmt.Sprintf("chunk server %d ", id))
	}
	return slices.ContainsFunc(problems, wanted) && !slices.ContainsFunc(problems, wrong)
}

func (u *user) leader() string {
	for _, m := range u.status().Members {
		if m.Leader {
			return m.Address
		}
	}
	return ""
}

// nameServer returns the chunk server that runs the name server, or 0.
func (u *user) nameServer() uint64 {
	info, err := u.admin.FileSystem(u.t.Context(), "fs")
	must(u.t, err)
	return info.Server
}

func (u *user) addresses(id uint64) (data, control string) {
	servers, err := u.admin.Servers(u.t.Context())
	must(u.t, err)
	for _, s := range servers {
		if s.ID == id {
			data, control = s.Address, s.Control
		}
	}
	return data, control
}

// neverSaw fails the test if the cell has recorded an event whose name and text contain one of some texts.
func (u *user) neverSaw(texts ...string) {
	u.t.Helper()
	events, err := u.admin.Events(u.t.Context(), 0, 1000)
	must(u.t, err)
	for _, e := range events {
		line := e.Name + ": " + e.Text
		if slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(line, text) }) {
			u.t.Errorf("unexpected event %s", line)
		}
	}
}

// outlives checks that the work in flight and new work succeed within limit, and that a condition comes to hold between them.
func (u *user) outlives(limit time.Duration, what string, holds func() bool) {
	u.t.Helper()
	began := time.Now()
	ctx, cancel := context.WithTimeout(u.t.Context(), limit)
	defer cancel()
	must(u.t, u.work(ctx))
	u.until(ctx, what, holds)
	must(u.t, u.work(ctx))
	u.t.Logf("after %v: %q", time.Since(began).Round(time.Second), u.status().Problems)
}

// outlivesChunkServer is outlives for a fault of a chunk server's link.
func (u *user) outlivesChunkServer(limit time.Duration, id uint64, dataAddress string) {
	u.t.Helper()
	u.outlives(limit, "status names the link, and the name server is elsewhere", func() bool {
		return u.reportsOnly(dataAddress+faulty, id) && u.nameServer() != id
	})
}

// outlivesMember is outlives for a fault of a metadata server's link.
func (u *user) outlivesMember(limit time.Duration, address string) {
	u.t.Helper()
	u.outlives(limit, "status names the metadata server, and another leads", func() bool {
		return u.reportsOnly("metadata server "+address, 0) && u.leader() != address
	})
}

func (u *user) awaitHealth() {
	u.t.Helper()
	ctx, cancel := context.WithTimeout(u.t.Context(), 3*time.Minute)
	defer cancel()
	u.until(ctx, "the cell is healthy", func() bool { return len(u.status().Problems) == 0 })
	must(u.t, u.work(ctx))
}
