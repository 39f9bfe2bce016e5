package server

import (
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"strake/chunkd/store"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
	"strake/proto/frame"
	"strake/proto/stripe"
)

// nullShards of the longest length make 15 TB.
const nullShards = 14000

// nullFS keeps everything in memory, but has the engine read data files from /dev/zero.
type nullFS struct {
	vfs.FS
	zero int
}

type nullFile struct {
	vfs.File
	zero int
}

func (f nullFile) DirectFd() (int, bool) { return f.zero, true }

func (n nullFS) Open(path string) (vfs.File, error) {
	f, err := n.FS.Open(path)
	if err == nil && strings.HasPrefix(path, store.ShardDir) {
		f = nullFile{f, n.zero}
	}
	return f, err
}

// nullDrive returns the store of a full 15 TB drive that answers at once. Each shard has one stripe.
func nullDrive(b *testing.B) *store.Store {
	zero, err := os.Open("/dev/zero")
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { zero.Close() })
	s := openStoreWith(b, nullFS{memfs.New(memfs.Options{Capacity: 20e12}), int(zero.Fd())},
		store.Options{OpenFiles: store.MostFiles + 2*nullShards, HeaderCacheBytes: 64 << 20, IndexCacheBytes: 64 << 20})
	for i := range layout.SegmentID(nullShards) {
		at := ref(i+1, 0)
		shard(b, s, at, layout.MaxShardLength)
		meta, payload := unit(at, 1, 0, layout.BlockSize)
		body, _ := frame.DecodeAppend(meta)
		h, _, _ := stripe.Decode(body.Header)
		var seal stripe.ShardSeal
		seal.Add(h)
		if err := s.Append(store.Append{Ref: at, Epoch: 1, Header: body.Header, Payload: payload}); err != nil {
			b.Fatal(err)
		}
		if err := s.Finalize(at, 1, seal); err != nil {
			b.Fatal(err)
		}
	}
	return s
}

// BenchmarkNullDevice shows what the server's own code costs, and which of it is serial. Eight
// connections read random shards through the real scheduler, store and engine, without the read
// cache. The CPU time includes the load generator and both ends of loopback TCP.
//
//	go test ./chunkd/server -run '^$' -bench NullDevice -mutexprofile mutex.out -cpuprofile cpu.out
func BenchmarkNullDevice(b *testing.B) {
	c := start(b, Limits{}, nullDrive(b))
	for _, load := range []nullLoad{
		{"4KiB/checksums-cached", 4096, 32, 1},
		{"4KiB/checksums-from-index", 4096, 32, int(layout.MaxShardLength / 4096)},
		{"1MiB/checksums-cached", 1 << 20, 2, 1},
	} {
		load.run(b, c, 2*nullShards) // opens the files and fills the caches
		b.Run(load.name, func(b *testing.B) {
			before := cpuTime()
			load.run(b, c, b.N)
			used := cpuTime() - before
			b.SetBytes(int64(load.bytes))
			b.ReportMetric(float64(used.Microseconds())/float64(b.N), "cpu-us/op")
			b.ReportMetric(used.Seconds()/(float64(b.N)*float64(load.bytes)/(1<<30)), "cpu-s/GiB")
		})
	}
}

// nullLoad reads one of the first so many places of a shard.
type nullLoad struct {
	name                 string
	bytes, depth, places int
}

func (l nullLoad) run(b *testing.B, c *cluster, reads int) {
	const connections = 8
	var clients sync.WaitGroup
	for range connections {
		p := c.connect(b)
		p.nc.SetDeadline(time.Time{})
		clients.Go(func() {
			defer p.nc.Close()
			replies := make([]byte, l.depth*(frame.HeaderLen+l.bytes/layout.BlockSize*crcLen+l.bytes))
			var burst []byte
			for done := 0; done < reads; done += connections * l.depth {
				burst = burst[:0]
				for range l.depth {
					g := frame.ReadRange{Offset: layout.ShardOffset(rand.IntN(l.places) * l.bytes), Length: uint32(l.bytes)}
					burst = append(burst, p.encode(frame.Request{Kind: frame.Read}, readMeta(ref(1+rand.N[layout.SegmentID](nullShards), 0), g), nil)...)
				}
				p.nc.Write(burst)
				if _, err := io.ReadFull(p.nc, replies); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	clients.Wait()
}

func cpuTime() time.Duration {
	var usage unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &usage) // cannot fail
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
