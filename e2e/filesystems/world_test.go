package filesystems

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"strake/client"
	"strake/client/janitor"
	"strake/e2e/inprocess"
	"strake/files"
	"strake/files/node"
	"strake/files/paths"
	"strake/files/server"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network/memnet"
	"strake/internal/task"
	"strake/proto/filespb"
)

const (
	kib, mib = 1 << 10, 1 << 20
	create   = os.O_RDWR | os.O_CREATE | os.O_TRUNC
)

var quiet = slog.New(slog.DiscardHandler)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func pattern(seed uint64, n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8), byte(seed >> 16)}).Read(b)
	return b
}

// world is a cell on fake time with the file system "fs", whose name server can crash.
type world struct {
	*inprocess.Cell
	t     *testing.T
	ctx   context.Context
	admin *client.Cell

	mu      sync.Mutex
	servers []*client.Cell // the sessions of name servers
}

// hosting is a chunk server's Recoverer that gives the world the sessions of its name servers.
type hosting struct {
	*janitor.Janitor
	w *world
}

func (h hosting) ServeNames(on grpc.ServiceRegistrar) (prometheus.Collector, func()) {
	host := server.NewHost(func(ctx context.Context) (files.Cell, func(), error) {
		cell, err := client.Dial(ctx, h.w.Config(client.Config{Owner: layout.JobOwner(layout.NameServerJob, "a test")}))
		if err != nil {
			return nil, nil, err
		}
		h.w.mu.Lock()
		defer h.w.mu.Unlock()
		h.w.servers = append(h.w.servers, cell)
		return cell.Internal().Files(), func() { cell.Close() }, nil
	}, quiet)
	filespb.RegisterNameServersServer(on, host)
	return host.Metrics(), host.Close
}

func inWorld(t *testing.T, o inprocess.Options, fs client.FileSystemOptions, test func(*world)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		w := &world{t: t, ctx: ctx}
		if o.Network = memnet.New(); !o.TLS { // with which only the chunk servers have the right certificate
			o.Recoverer = func(j *janitor.Janitor) inprocess.Jobs { return hosting{j, w} }
		}
		w.Cell = inprocess.Start(t, o)
		w.admin = w.Dial()
		if fs.Size == 0 {
			fs.Size = 1 << 30
		}
		_, err := w.admin.CreateFileSystem(ctx, "fs", fs)
		must(t, err)
		test(w)
	})
}

func (w *world) crashNameServer() {
	w.mu.Lock()
	list := w.servers
	w.servers = nil
	w.mu.Unlock()
	for _, cell := range list {
		cell.Abandon()
	}
}

func (w *world) info() client.FileSystemInfo {
	info, err := w.admin.FileSystem(w.ctx, "fs")
	must(w.t, err)
	return info
}

// stores waits until the file system's sealed segments have shrunk to so many bytes.
func (w *world) stores(most uint64) {
	w.t.Helper()
	w.Within(3*time.Minute, "the space comes back", func() error {
		if n := w.info().StoredBytes; n > most {
			return fmt.Errorf("it stores %d bytes, want at most %d", n, most)
		}
		return nil
	})
}

// check fails the test unless the index is consistent and all files can be read.
func (w *world) check() {
	w.t.Helper()
	fs, err := node.Open(w.ctx, node.Config{RT: task.Real, Log: quiet, Cell: w.admin.Internal().Files(), Name: layout.VolumeName{Volume: "fs"}, Frozen: true})
	must(w.t, err)
	defer fs.Close(w.ctx)
	if report, err := fs.Check(w.ctx, true, func(int64) {}); err != nil || len(report.Problems) > 0 {
		w.t.Fatal(err, report.Problems)
	}
}

// peer is a node whose calls to the name server can fail.
type peer struct {
	paths.Walker
	*link
	w       *world
	session *client.Cell
	close   func()
}

type link struct {
	calls atomic.Int64
	cut   atomic.Bool
	lossy atomic.Bool // it loses some replies, and sends those requests again much later
	late  sync.WaitGroup

	slowLookups  atomic.Bool // their replies take a tenth of a second
	forgetsLocks atomic.Bool // as if its session had been replaced during a write
}

// through is a files.Cell whose calls go through a link.
type through struct {
	files.Cell
	*link
}

func (p through) Call(ctx context.Context, address string, r *filespb.Request) (*filespb.Reply, error) {
	if !routine(r) {
		p.calls.Add(1)
	}
	if beat := r.GetHeartbeat(); beat != nil && p.forgetsLocks.Load() {
		beat.Locks = nil
	}
	if p.cut.Load() {
		return nil, errs.New(errs.Unavailable, "", "cut off")
	}
	reply, err := p.Cell.Call(ctx, address, r)
	if p.slowLookups.Load() && r.GetLookup() != nil {
		time.Sleep(100 * time.Millisecond)
	}
	if p.lossy.Load() && rand.IntN(5) == 0 {
		p.late.Go(func() {
			time.Sleep(time.Duration(rand.IntN(2000)) * time.Millisecond)
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			p.Cell.Call(ctx, address, r)
		})
		return nil, errs.New(errs.Unavailable, "", "the reply was lost")
	}
	return reply, err
}

// routine reports whether a node makes a request whatever its programs do.
func routine(r *filespb.Request) bool {
	return r.GetHeartbeat() != nil || r.GetWatch() != nil || r.GetGetChanges() != nil
}

// unshared is a files.Cell whose node does not share its locks, like one that was mounted before the servers' upgrade.
type unshared struct{ files.Cell }

func (u unshared) Call(ctx context.Context, address string, r *filespb.Request) (*filespb.Reply, error) {
	if open := r.GetOpenSession(); open != nil {
		open.SharesLocks = false
	}
	return u.Cell.Call(ctx, address, r)
}

func (w *world) node(snapshot ...string) *peer {
	w.t.Helper()
	name := layout.VolumeName{Volume: "fs"}
	if len(snapshot) > 0 {
		name.Snapshot = snapshot[0]
	}
	return w.nodeOf(name, func(cell files.Cell) files.Cell { return cell })
}

func (w *world) unsharedNode() *peer {
	w.t.Helper()
	return w.nodeOf(layout.VolumeName{Volume: "fs"}, func(cell files.Cell) files.Cell { return unshared{cell} })
}

func (w *world) nodeOf(name layout.VolumeName, wrap func(files.Cell) files.Cell) *peer {
	w.t.Helper()
	p := &peer{link: &link{}, w: w, session: w.Dial()}
	var err error
	p.FS, err = node.Open(w.ctx, node.Config{RT: task.Real, Log: quiet, Cell: through{wrap(p.session.Internal().Files()), p.link}, Name: name, Owner: "a test"})
	must(w.t, err)
	p.close = sync.OnceFunc(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		p.FS.Close(ctx)
		p.late.Wait()
	})
	w.t.Cleanup(p.close)
	return p
}

func (p *peer) crash() {
	p.cut.Store(true)
	p.session.Abandon()
}

func (p *peer) open(path string, flag int) *node.Handle {
	p.w.t.Helper()
	h, err := p.Walker.Open(p.w.ctx, path, flag, 0o644)
	must(p.w.t, err)
	return h
}

func (p *peer) write(h *node.Handle, data []byte, off int) {
	p.w.t.Helper()
	_, err := h.WriteAt(p.w.ctx, data, uint64(off))
	must(p.w.t, err)
}

func (p *peer) trySave(path string, data []byte) error {
	h, err := p.Walker.Open(p.w.ctx, path, create, 0o644)
	if err != nil {
		return err
	}
	_, err = h.WriteAt(p.w.ctx, data, 0)
	if closeErr := h.Close(p.w.ctx); err == nil {
		return closeErr
	}
	return err
}

func (p *peer) save(path string, data []byte) {
	p.w.t.Helper()
	must(p.w.t, p.trySave(path, data))
}

func (p *peer) readAll(h *node.Handle) ([]byte, error) {
	a, _ := h.Attr()
	data := bytes.Repeat([]byte{0xee}, int(a.Size)+5)
	n, err := h.ReadAt(p.w.ctx, data, 0)
	return data[:n], err
}

func (p *peer) load(path string) ([]byte, error) {
	h, err := p.Walker.Open(p.w.ctx, path, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer h.Close(p.w.ctx)
	return p.readAll(h)
}

func (p *peer) sees(path string, want []byte) {
	p.w.t.Helper()
	if got, err := p.load(path); err != nil || !bytes.Equal(got, want) {
		p.w.t.Fatalf("%s has %d bytes that are not the %d expected: %v", path, len(got), len(want), err)
	}
}

func (p *peer) holds(h *node.Handle, want []byte) {
	p.w.t.Helper()
	if got, err := p.readAll(h); err != nil || !bytes.Equal(got, want) {
		p.w.t.Fatalf("the open file has %d bytes that are not the %d expected: %v", len(got), len(want), err)
	}
}
