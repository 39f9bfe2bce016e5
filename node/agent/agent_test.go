package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"strake/client"
	"strake/client/dataset"
	"strake/e2e/inprocess"
	"strake/internal/errs"
	wire "strake/proto/agent"
	"strake/proto/agent/agentclient"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// node is a real cell and an agent for it.
type node struct {
	testing.TB
	cell   *inprocess.Cell
	admin  *client.Cell
	cfg    Config
	server *Server
}

// startNode starts a cell and an agent, with a cache unless cacheBytes is 0.
func startNode(t testing.TB, cacheBytes int64) *node {
	n := &node{TB: t, cell: inprocess.Start(t, inprocess.Options{Chunkds: 3, DiskBytes: 256 << 20})}
	n.admin = n.cell.Dial()
	dir, err := os.MkdirTemp("", "agent") // t.TempDir can be too long for a socket
	n.must(err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	n.cfg = Config{Client: client.Config{Addresses: n.cell.Address}, Socket: filepath.Join(dir, "sock"), CacheBytes: cacheBytes}
	if cacheBytes > 0 {
		n.cfg.CacheDir = dir
	}
	n.restart()
	t.Cleanup(func() { n.must(n.server.Close()) })
	return n
}

func (n *node) restart() {
	if n.server != nil {
		n.must(n.server.Close())
	}
	server, err := Start(n.Context(), n.cfg)
	n.must(err)
	n.server = server
}

func (n *node) must(err error) {
	n.Helper()
	if err != nil {
		n.Fatal(err)
	}
}

func (n *node) refused(what string, err error, want errs.Kind) {
	n.Helper()
	if !errors.Is(err, want) {
		n.Errorf("%s: got %v (%v), want %v", what, err, errs.KindOf(err), want)
	}
}

// awaitReleased waits until the agent holds nothing for any application.
func (n *node) awaitReleased() {
	n.cell.Eventually("the agent releases everything", func() error {
		if held := n.server.quotas.inUse(); held != (usage{}) {
			return fmt.Errorf("it holds %v", held)
		}
		return nil
	})
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{byte(n), byte(n >> 8), byte(n >> 16)}).Read(b)
	return b
}

// tag creates a volume of 64 MiB unless it exists, writes data at off, and tags it.
func (n *node) tag(volume, tag string, off int64, data []byte) {
	if _, err := n.admin.CreateVolume(n.Context(), volume, client.VolumeOptions{Size: 64 << 20}); !errors.Is(err, client.ErrExists) {
		n.must(err)
	}
	v, err := n.admin.Open(n.Context(), volume, client.OpenOptions{Write: true})
	n.must(err)
	_, err = v.WriteAt(data, off)
	n.must(errors.Join(err, v.Close()))
	_, err = n.admin.CreateTags(n.Context(), volume+"@"+tag)
	n.must(err)
}

func (n *node) importFiles(name string, files map[string][]byte) {
	dir := n.TempDir()
	for path, data := range files {
		n.must(os.MkdirAll(filepath.Dir(filepath.Join(dir, path)), 0o755))
		n.must(os.WriteFile(filepath.Join(dir, path), data, 0o644))
	}
	_, err := dataset.Import(n.Context(), n.admin, name, dataset.ImportOptions{}, dataset.Path(dir))
	n.must(err)
}

// application is a connection with one buffer of 8 MiB.
type application struct {
	*node
	conn   *agentclient.Conn
	socket *net.UnixConn // under conn
	buffer *agentclient.Buffer
}

func (n *node) connect(job string) *application {
	socket, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: n.cfg.Socket})
	n.must(err)
	conn := agentclient.NewConn(socket)
	n.must(conn.Call(n.Context(), "hello", wire.Hello{Version: wire.Version, Cell: n.cell.Address, Job: job}, &conn.Agent))
	buffer, err := conn.NewBuffer(n.Context(), 8<<20)
	n.must(err)
	n.Cleanup(func() { conn.Close(); buffer.Free() })
	return &application{n, conn, socket, buffer}
}

// receive reads the reply to a request that was written to the socket.
func (a *application) receive() (reply wire.Reply, body []byte, err error) {
	header := make([]byte, wire.ReplySize)
	if _, err := io.ReadFull(a.socket, header); err != nil {
		return reply, nil, err
	}
	if reply, err = wire.DecodeReply(header); err != nil {
		return reply, nil, err
	}
	body = make([]byte, reply.Length)
	_, err = io.ReadFull(a.socket, body)
	return reply, body, err
}

// register offers descriptors as a buffer.
func (a *application) register(descriptors ...int) error {
	_, _, err := a.socket.WriteMsgUnix(wire.Request{Op: wire.OpRegister}.Append(nil), syscall.UnixRights(descriptors...), nil)
	a.must(err)
	reply, body, err := a.receive()
	if err != nil || reply.Status == errs.OK {
		return err
	}
	return wire.DecodeError(reply.Status, body)
}

type params = map[string]any

func (a *application) call(method string, p, result any) error {
	return a.conn.Call(a.Context(), method, p, result)
}

func (a *application) open(p wire.Open) (h wire.Handle) {
	a.Helper()
	a.must(a.call("open", p, &h))
	return h
}

func encodeRanges(ranges ...wire.Range) (body []byte) {
	for _, r := range ranges {
		body = r.Append(body)
	}
	return body
}

func span(offset, length, at uint64) wire.Range {
	return wire.Range{Offset: offset, Length: length, At: at}
}

func (a *application) do(op wire.Op, h wire.Handle, ranges ...wire.Range) error {
	_, _, err := a.conn.Do(context.Background(), wire.Request{Op: op, Handle: h.Handle, Buffer: a.buffer.Number}, encodeRanges(ranges...))
	return err
}

// expect reads at off into a dirty buffer, and compares.
func (a *application) expect(h wire.Handle, off int, want []byte) {
	a.Helper()
	got := a.buffer.Bytes[:len(want)]
	copy(got, bytes.Repeat([]byte{0xee}, len(want)))
	a.must(a.do(wire.OpRead, h, span(uint64(off), uint64(len(want)), 0)))
	if !bytes.Equal(got, want) {
		a.Fatalf("%s: wrong data in %d bytes at %d", h.Name, len(want), off)
	}
}

func TestWriteTagAndReadBack(t *testing.T) {
	t.Parallel()
	a := startNode(t, 0).connect("")
	a.must(a.call("volume.create", params{"name": "v", "size": 8 << 20}, nil))
	w, data := a.open(wire.Open{Name: "v", Write: true, Class: "checkpoint"}), randomBytes(300_000)
	copy(a.buffer.Bytes, data)
	a.must(a.do(wire.OpWrite, w, span(7, 100_000, 0), span(100_007, 200_000, 100_000)))
	a.must(a.do(wire.OpFlush, w))
	a.must(a.call("snapshot.create", params{"names": []string{"v@one"}, "tag": true}, nil))
	a.must(a.call("close", params{"handle": w.Handle}, nil))
	a.refused("a closed handle", a.do(wire.OpFlush, w), errs.Closed)

	r := a.open(wire.Open{Name: "v@one"})
	a.expect(r, 0, append(make([]byte, 7), data...))
	a.must(a.do(wire.OpRead, r, span(17, 5, 5), span(9, 0, 6), span(7, 5, 0)))
	if got, want := a.buffer.Bytes[:10], append(data[:5:5], data[10:15]...); !bytes.Equal(got, want) {
		t.Errorf("a batch read %x, want %x", got, want)
	}
	a.refused("a write to a tag", a.do(wire.OpWrite, r, span(0, 1, 0)), errs.ReadOnly)
	a.must(a.call("stat", params{"handle": r.Handle, "refresh": true}, nil))

	a.open(wire.Open{Name: "v@one", ExpectID: r.ID})
	a.must(a.call("snapshot.remove", params{"name": "v@one"}, nil))
	a.tag("v", "one", 0, []byte("other"))
	a.refused("a replaced tag", a.call("open", wire.Open{Name: "v@one", ExpectID: r.ID}, nil), errs.Conflict)
}

func TestAdministration(t *testing.T) {
	t.Parallel()
	a := startNode(t, 0).connect("")
	a.tag("v", "one", 0, []byte("x"))
	var clone client.VolumeInfo
	var tags snapshotList
	var list struct{ Volumes []client.VolumeInfo }
	a.must(a.call("volume.clone", params{"snapshot": "v@one", "name": "w"}, nil))
	a.must(a.call("volume.resize", params{"name": "w", "size": 128 << 20}, nil))
	a.must(a.call("volume.show", params{"name": "w"}, &clone))
	a.must(a.call("volume.remove", params{"name": "w", "now": true}, nil))
	a.must(a.call("volume.list", nil, &list))
	a.must(a.call("tag.hold", params{"name": "v@one", "by": "me"}, nil))
	a.must(a.call("snapshot.list", params{"volume": "v", "tags": true}, &tags))
	if clone.Size != 128<<20 || len(list.Volumes) != 1 || len(tags.Snapshots) != 1 || len(tags.Snapshots[0].Holds) != 1 {
		t.Errorf("got %+v, %+v, %+v", clone, list, tags)
	}
	a.must(a.call("tag.release", params{"name": "v@one", "by": "me"}, nil))
	err := a.call("snapshot.show", params{"name": "v@two"}, nil)
	if a.refused("an unknown tag", err, errs.NotFound); errs.HintOf(err) == "" {
		t.Errorf("%v has lost its hint", err)
	}
}

func TestARequestRunsInItsOwnClass(t *testing.T) {
	t.Parallel()
	a := startNode(t, 0).connect("")
	a.tag("v", "one", 0, randomBytes(4096))
	class, err := a.admin.Class(t.Context(), "training")
	a.must(err)
	class.Name = "eval"
	_, err = a.admin.AddClass(t.Context(), class)
	a.must(err)
	var custom struct{ Class uint32 }
	a.must(a.call("class", params{"name": "eval"}, &custom))
	h := a.open(wire.Open{Name: "v@one"})
	for _, number := range []uint32{0, 1, custom.Class} {
		_, _, err := a.conn.Do(t.Context(), wire.Request{Op: wire.OpRead, Handle: h.Handle, Buffer: a.buffer.Number, Class: number}, encodeRanges(span(0, 4096, 0)))
		a.must(err)
	}
	read := map[string]uint64{}
	for _, u := range a.server.cfg.Client.Meter.Usage() {
		read[u.Class] += u.Reads.Bytes
	}
	if read["training"] != 4096 || read["inference"] != 4096 || read["eval"] != 4096 {
		t.Errorf("bytes read by class: %v", read)
	}
}

func sampleFiles() map[string][]byte {
	return map[string][]byte{"a/0": randomBytes(110_000), "a/1": {}, "b/2": randomBytes(3), "c": randomBytes(5 << 20)}
}

func TestSamplesAreReadByNumber(t *testing.T) {
	t.Parallel()
	n, files := startNode(t, 0), sampleFiles()
	n.importFiles("d@v1", files)
	first, a := n.connect(""), n.connect("")
	first.open(wire.Open{Name: "d@v1", Dataset: true})
	h := a.open(wire.Open{Name: "d@v1", Dataset: true})
	n.server.datasets.mu.Lock()
	if open := len(n.server.datasets.open); open != 1 || *h.Samples != 4 {
		t.Errorf("%d datasets are open, with %d samples", open, *h.Samples)
	}
	n.server.datasets.mu.Unlock()
	first.must(first.call("close", params{"handle": h.Handle}, nil))
	read := func(capacity uint64, numbers ...uint64) (uint64, []byte, error) {
		body := wire.Samples{At: 64, Capacity: capacity, Numbers: numbers}.Append(nil)
		return a.conn.Do(t.Context(), wire.Request{Op: wire.OpReadSamples, Handle: h.Handle, Buffer: a.buffer.Number}, body)
	}
	need, _, err := read(100, 2, 1, 0, 2)
	a.refused("a short buffer", err, errs.TooLarge)
	total, lengths, err := read(need, 2, 1, 0, 2)
	a.must(err)
	if want := bytes.Join([][]byte{files["b/2"], files["a/0"], files["b/2"]}, nil); !bytes.Equal(a.buffer.Bytes[64:][:total], want) ||
		!bytes.Equal(lengths, wire.AppendNumbers(nil, 3, 0, 110_000, 3)) {
		t.Errorf("wrong samples: %d bytes, lengths %x", total, lengths)
	}
	for _, number := range []uint64{4, 1 << 63} {
		_, _, err = read(need, number)
		a.refused("an unknown sample", err, errs.OutOfRange)
	}
	n.tag("plain", "v1", 0, []byte("x"))
	a.refused("a tag that is no dataset", a.call("open", wire.Open{Name: "plain@v1", Dataset: true}, nil), errs.InvalidArgument)
	first.conn.Close()
	a.conn.Close()
	n.awaitReleased()
}

func TestDatasetsAreListedInPages(t *testing.T) {
	t.Parallel()
	a, files := startNode(t, 0).connect(""), sampleFiles()
	a.importFiles("d@v1", files)
	h := a.open(wire.Open{Name: "d@v1", Dataset: true})
	var listed []string
	for page := (directoryPage{}); len(listed) == 0 || page.Next != ""; {
		a.must(a.call("dataset.list", params{"handle": h.Handle, "path": "", "after": page.Next, "limit": 2}, &page))
		for _, e := range page.Entries {
			listed = append(listed, e.Path+" "+e.Type)
		}
	}
	var names samplePage
	a.must(a.call("dataset.names", params{"handle": h.Handle, "first": 2, "count": 100}, &names))
	if got, want := fmt.Sprint(listed, names), "[a directory b directory c file] {[b/2 c] [3 5242880]}"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for _, p := range []params{{"path": "b/2"}, {"sample": 2}} {
		var e wire.Entry
		p["handle"] = h.Handle
		a.must(a.call("dataset.lookup", p, &e))
		a.expect(h, int(*e.Offset), files["b/2"])
	}
	a.refused("an unknown file", a.call("dataset.lookup", params{"handle": h.Handle, "path": "z"}, nil), errs.NotFound)
	a.refused("listing a file", a.call("dataset.list", params{"handle": h.Handle, "path": "c"}, nil), errs.InvalidArgument)
}

func TestSharedReadsAcrossARestartOfTheAgent(t *testing.T) {
	t.Parallel()
	n, files := startNode(t, 16<<20), sampleFiles()
	n.importFiles("d@v1", files)
	shared, err := OpenShared(t.Context(), "d@v1", agentclient.Options{Socket: n.cfg.Socket})
	n.must(err)
	defer shared.Close()
	if !shared.Cached() {
		t.Error("the agent does not report its cache")
	}
	d, err := dataset.Open(t.Context(), shared, dataset.Options{})
	n.must(err)
	e, err := d.Lookup(t.Context(), "c")
	n.must(err)
	for range 2 {
		got := make([]byte, e.Size) // larger than the shared buffer
		n.must(shared.ReadBatch(t.Context(), []client.Range{{Offset: e.Offset, Buf: got[:9]}, {Offset: e.Offset + 9, Buf: got[9:]}}))
		if !bytes.Equal(got, files["c"]) {
			t.Fatal("wrong data")
		}
		n.must(shared.sendStall(t.Context(), 2*time.Second))
		if got := n.metric("strake_agent_stall_seconds_total", unnamedJob); got != 2 {
			t.Errorf("the agent has %v seconds of stall, want 2", got)
		}
		n.restart()
	}
}

// BenchmarkRead compares reads through the agent with those of the Go client.
func BenchmarkRead(b *testing.B) {
	n := startNode(b, 0)
	n.tag("v", "one", 0, randomBytes(32<<20))
	direct, err := n.admin.OpenSnapshot(b.Context(), "v@one")
	n.must(err)
	defer direct.Close()
	n.cfg.CacheDir, n.cfg.CacheBytes = b.TempDir(), 64<<20
	for _, path := range []string{"client", "agent", "cache"} {
		if path == "cache" {
			n.restart()
		}
		a := n.connect("")
		h := a.open(wire.Open{Name: "v@one"})
		if path == "cache" {
			a.must(a.call("cache.prefetch", wire.Prefetch{Handle: h.Handle, Length: h.Size}, nil))
		}
		for _, shape := range [][2]int{{1, 4 << 10}, {64, 128 << 10}} {
			count, size := shape[0], shape[1]
			b.Run(fmt.Sprintf("%s/%dx%dKiB", path, count, size>>10), func(b *testing.B) {
				b.SetBytes(int64(count * size))
				ranges, batch := make([]wire.Range, count), make([]client.Range, count)
				for b.Loop() {
					for i := range count {
						off := rand.IntN(32<<20/size) * size
						ranges[i], batch[i] = span(uint64(off), uint64(size), uint64(i*size)), client.Range{Offset: int64(off), Buf: a.buffer.Bytes[i*size:][:size]}
					}
					if path == "client" {
						n.must(direct.ReadBatch(context.Background(), batch))
					} else {
						n.must(a.do(wire.OpRead, h, ranges...))
					}
				}
			})
		}
	}
}
