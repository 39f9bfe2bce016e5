package nbd

import (
	"bytes"
	"context"
	"io"
	"iter"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"strake/client"
	"strake/node/export"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// memDisk is a disk in memory, for tests of the protocol alone. A range outside it panics.
type memDisk struct {
	name string

	mu      sync.Mutex
	data    []byte
	flushes int // including writes with FUA
	fail    error
}

func newMemDisk(name string, size int) *memDisk {
	return &memDisk{name: name, data: make([]byte, size)}
}

func (d *memDisk) Name() string   { return d.name }
func (d *memDisk) Size() int64    { return int64(len(d.data)) }
func (d *memDisk) ReadOnly() bool { return strings.Contains(d.name, "@") }

func (d *memDisk) with(off, n int64, f func(part []byte)) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	f(d.data[off : off+n])
	return d.fail
}

func (d *memDisk) Read(_ context.Context, p []byte, off int64) error {
	return d.with(off, int64(len(p)), func(part []byte) { copy(p, part) })
}

func (d *memDisk) Write(ctx context.Context, p []byte, off int64, fua bool) error {
	err := d.with(off, int64(len(p)), func(part []byte) { copy(part, p) })
	if fua {
		return d.Flush(ctx)
	}
	return err
}

func (d *memDisk) Flush(context.Context) error { return d.with(0, 0, func([]byte) { d.flushes++ }) }

func (d *memDisk) Discard(ctx context.Context, off, n int64) error { return d.Zero(ctx, off, n) }

func (d *memDisk) Zero(_ context.Context, off, n int64) error {
	return d.with(off, n, func(part []byte) { clear(part) })
}

// Extents lists the runs of bytes that are not zero.
func (d *memDisk) Extents(_ context.Context, off, n int64) iter.Seq2[client.Extent, error] {
	var list []client.Extent
	d.with(off, n, func(part []byte) {
		for i, b := range part {
			if at, last := off+int64(i), len(list)-1; b != 0 && last >= 0 && list[last].End() == at {
				list[last].Length++
			} else if b != 0 {
				list = append(list, client.Extent{Offset: at, Length: 1})
			}
		}
	})
	return func(yield func(client.Extent, error) bool) {
		for _, e := range list {
			if !yield(e, nil) {
				return
			}
		}
	}
}

// serve starts a server and returns its socket's path.
func serve(t *testing.T, disks ...export.Disk) string {
	t.Chdir(t.TempDir()) // keeps the path short
	path := filepath.Join(".", "s")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	var served sync.WaitGroup
	served.Go(func() { NewServer(disks, nil).Serve(t.Context(), l) })
	t.Cleanup(served.Wait)
	return path
}

func clientFlags() []byte { return wire.AppendUint32(nil, fixedNewstyle|noZeroes) }

func optionHeader(kind, length uint32) []byte {
	return wire.AppendUint32(wire.AppendUint32(wire.AppendUint64(nil, magicOption), kind), length)
}

func option(kind uint32, data []byte) []byte {
	return append(optionHeader(kind, uint32(len(data))), data...)
}

func text(s string) []byte { return append(wire.AppendUint32(nil, uint32(len(s))), s...) }

func goOption(name string) []byte { return option(optGo, append(text(name), 0, 0)) }

func contextOption(kind uint32, name, query string) []byte {
	return option(kind, slices.Concat(text(name), wire.AppendUint32(nil, 1), text(query)))
}

const cookie = 0x0102030405060708

func command(kind, flags uint16, offset uint64, length uint32) []byte {
	b := wire.AppendUint16(wire.AppendUint16(wire.AppendUint32(nil, magicRequest), flags), kind)
	return wire.AppendUint32(wire.AppendUint64(wire.AppendUint64(b, cookie), offset), length)
}

// conversation has one of each message, and writes "data" at 100 to the export v.
func conversation() []byte {
	return slices.Concat(clientFlags(), option(optList, nil), option(optStructured, nil),
		contextOption(optListContext, "v", "base:"), contextOption(optSetContext, "v", allocationName),
		option(optInfo, append(text("v"), 0, 1, 0, infoBlockSize)), goOption("v"),
		command(cmdRead, flagDF, 0, 8), command(cmdTrim, 0, 0, 8), command(cmdZeroes, flagNoHole, 8, 8),
		command(cmdCache, 0, 0, 8), command(cmdBlockStatus, 0, 0, 64), command(cmdFlush, 0, 0, 0),
		command(cmdWrite, flagFUA, 100, 4), []byte("data"), command(cmdDisconnect, 0, 0, 0))
}

// peer is a client that sends raw messages.
type peer struct {
	*net.UnixConn
	t *testing.T
}

// dial connects and reads the greeting.
func dial(t *testing.T, path string) peer {
	t.Helper()
	c, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: path})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	p := peer{c, t}
	if greeting := p.read(18); !bytes.Equal(greeting, []byte("NBDMAGICIHAVEOPT\x00\x03")) {
		t.Fatalf("greeting %q", greeting)
	}
	return p
}

// connect negotiates an export, with or without structured replies and base:allocation.
func connect(t *testing.T, path, name string, structured bool) peer {
	t.Helper()
	p := dial(t, path)
	p.send(clientFlags())
	options := [][]byte{goOption(name)}
	if structured {
		options = [][]byte{option(optStructured, nil), contextOption(optSetContext, name, allocationName), goOption(name)}
	}
	for _, o := range options {
		if p.send(o); p.finalReply() != repAck {
			t.Fatalf("option % x was refused", o)
		}
	}
	return p
}

func (p peer) send(parts ...[]byte) {
	p.t.Helper()
	if _, err := p.Write(slices.Concat(parts...)); err != nil {
		p.t.Fatal(err)
	}
}

func (p peer) read(n uint32) []byte {
	p.t.Helper()
	b := make([]byte, n)
	if _, err := io.ReadFull(p, b); err != nil {
		p.t.Fatal(err)
	}
	return b
}

// finalReply returns the type of the reply that ends an option.
func (p peer) finalReply() uint32 {
	p.t.Helper()
	for {
		header := p.read(20)
		p.read(wire.Uint32(header[16:]))
		if kind := wire.Uint32(header[12:]); kind == repAck || kind >= 1<<31 {
			return kind
		}
	}
}

// reply returns a command's error number, and the payload of a structured reply.
func (p peer) reply() (errno uint32, payload []byte) {
	p.t.Helper()
	header := p.read(16)
	if wire.Uint64(header[8:]) != cookie {
		p.t.Fatalf("reply % x has the wrong cookie", header)
	}
	if wire.Uint32(header) == magicSimple {
		return wire.Uint32(header[4:]), nil
	}
	payload = p.read(wire.Uint32(p.read(4)))
	if wire.Uint16(header[6:]) == chunkError {
		return wire.Uint32(payload), payload[6:]
	}
	return 0, payload
}

// works checks that a connection still answers.
func (p peer) works() {
	p.t.Helper()
	p.send(command(cmdFlush, 0, 0, 0))
	if errno, _ := p.reply(); errno != 0 {
		p.t.Fatalf("a flush failed with error %d", errno)
	}
}

// drain reads until the server closes the connection.
func (p peer) drain() []byte {
	b, _ := io.ReadAll(p)
	return b
}
