package inprocess

import (
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"strake/client"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
	"strake/proto/blocksum/mismatch"
	"strake/proto/blocksum/selfsum"
	"strake/proto/pb"
)

// These tests use self-summed blocks in 3+2, where neither the CRC of a data block nor that of the
// first parity shows that two blocks were exchanged.

// selfSummedVolume writes the volume v, and returns its writer, its content and its first segment.
func selfSummedVolume(t *testing.T, c *Cell) (*client.Volume, []byte, *pb.Segment) {
	_, v := volume(t, c, 3*mib, 3, 2)
	want := selfsum.Blocks(pattern(1, 3*mib))
	write(t, v, want, 0)
	flush(t, v)
	return v, want, segments(t, c, "v")[0]
}

// misdirect copies the first block of a shard over its second.
func misdirect(t *testing.T, c *Cell, seg *pb.Segment, shard int) {
	s, path := placed(c, seg, shard)
	f, err := s.Disk.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	first := make([]byte, block)
	_, readErr := f.ReadAt(first, 0)
	_, writeErr := f.WriteAt(first, block)
	if err := errors.Join(readErr, writeErr, f.Sync(), f.Close()); err != nil || !selfsum.Is(first) {
		t.Fatalf("shard %d does not begin with a self-summed block: %v", shard, err)
	}
}

// clientLog collects what clients log.
type clientLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *clientLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *clientLog) config() client.Config {
	return client.Config{Logger: slog.New(slog.NewTextHandler(l, nil))}
}

func (l *clientLog) expect(t *testing.T, cause mismatch.Cause, seg *pb.Segment, shard int) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if want := fmt.Sprintf("cause=%s segment=%d shard=%d offset=%d", cause, seg.Id, shard, block); !strings.Contains(l.text.String(), want) {
		t.Errorf("no mismatch with %q was logged:\n%s", want, l.text.String())
	}
}

func awaitRebuilds(t *testing.T, c *Cell, cell *client.Cell) {
	c.Eventually("a shard is repaired or rebuilt, and none is lost", func() error {
		r, err := cell.Rebuild(t.Context())
		if err == nil && (r.RepairedShards+r.RebuiltShards == 0 || r.LostShards != 0) {
			err = fmt.Errorf("%+v", r)
		}
		return err
	})
}

func killHolders(c *Cell, seg *pb.Segment, shards ...int) {
	var holders []*Chunkd
	for _, shard := range shards {
		s, _ := placed(c, seg, shard)
		holders = append(holders, s)
	}
	KillAll(holders...)
}

func TestAMisdirectedWriteIsReadAroundLoggedAndRepaired(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var log clientLog
		c := start(t, Options{Chunkds: 5, ReadCache: 8 * mib, Client: log.config()})
		v, want, seg := selfSummedVolume(t, c)
		closed(t, v)
		finalized(t, c, "v")
		misdirect(t, c, seg, 0)
		cell := c.Dial()
		holds(t, open(t, cell, "v", client.OpenOptions{}), want, 0)
		log.expect(t, mismatch.Stored, seg, 0)
		awaitRebuilds(t, c, cell)
		killHolders(c, seg, 3, 4)
		holds(t, open(t, cell, "v", client.OpenOptions{}), want, 0)
	})
}

func TestAMisdirectedWriteInParityDoesNotSpoilADecode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 5})
		v, want, seg := selfSummedVolume(t, c)
		closed(t, v)
		finalized(t, c, "v")
		misdirect(t, c, seg, 3)
		killHolders(c, seg, 0)
		holds(t, open(t, c.Dial(), "v", client.OpenOptions{}), want, 0)
	})
}

// misreadingDisk returns the first block of a shard in place of its second, once each time it is armed.
type misreadingDisk struct {
	vfs.FS
	armed atomic.Pointer[string] // the shard's path
}

type misreadingFile struct {
	vfs.File
	disk *misreadingDisk
	path string
}

func (d *misreadingDisk) Open(path string) (vfs.File, error) {
	f, err := d.FS.Open(path)
	if err != nil {
		return nil, err
	}
	return misreadingFile{f, d, path}, nil
}

func (f misreadingFile) ReadDirect(p []byte, off int64) (int, error) {
	n, err := f.File.ReadDirect(p, off)
	path := f.disk.armed.Load()
	if path != nil && *path == f.path && off == 0 && n >= 2*block && f.disk.armed.CompareAndSwap(path, nil) {
		copy(p[block:], p[:block])
	}
	return n, err
}

// startMisreading starts a cell, and returns a function that makes the next read of a shard wrong.
func startMisreading(t *testing.T, o Options) (*Cell, func(seg *pb.Segment, shard int)) {
	disks := map[int]*misreadingDisk{}
	for server := range o.Chunkds + 1 {
		disks[server] = &misreadingDisk{FS: memfs.New(memfs.Options{})}
	}
	o.Disk = func(server int) (vfs.FS, error) { return disks[server], nil }
	c := start(t, o)
	return c, func(seg *pb.Segment, shard int) {
		s, path := placed(c, seg, shard)
		disks[s.number].armed.Store(&path)
		t.Cleanup(func() {
			if disks[s.number].armed.Load() != nil {
				t.Error("the shard was never read")
			}
		})
	}
}

func TestAReadThatWasWrongOnceReachesTheLeaderAndCondemnsNoShard(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var log clientLog
		c, misread := startMisreading(t, Options{Chunkds: 5, Client: log.config()})
		v, want, seg := selfSummedVolume(t, c)
		closed(t, v)
		finalized(t, c, "v")
		cell, reported := c.Dial(), mismatch.Reported.Count(mismatch.Transient)
		misread(seg, 1)
		holds(t, open(t, cell, "v", client.OpenOptions{}), want, 0)
		log.expect(t, mismatch.Transient, seg, 1)

		found := mismatch.Found.Count(mismatch.Transient)
		misread(seg, 2)
		if bad, _ := scrubbed(t, c, cell, false); len(bad) > 0 || mismatch.Found.Count(mismatch.Transient) == found {
			t.Errorf("a scrub that read a block wrongly did not count that, or condemned %v", bad)
		}
		time.Sleep(5 * time.Second)
		if mismatch.Reported.Count(mismatch.Transient) == reported {
			t.Error("the leader has not counted the client's mismatch")
		}
		if !regexp.MustCompile(`volume=(default/)?v cause=transient`).MatchString(c.log.String()) {
			t.Error("the leader's log does not name the volume")
		}
		if r, err := cell.Rebuild(t.Context()); err != nil || r.RepairedShards+r.LostShards != 0 {
			t.Errorf("a healthy shard was condemned: %+v, %v", r, err)
		}
	})
}

// drainHolder moves a shard to another server.
func drainHolder(t *testing.T, c *Cell, cell *client.Cell, seg *pb.Segment, shard int) {
	from := seg.Placements[shard].Server
	if _, err := cell.ChangeServer(t.Context(), from, client.DrainDevices); err != nil {
		t.Fatal(err)
	}
	c.Eventually("the shard has moved", func() error {
		if segments(t, c, "v")[0].Placements[shard].Server == from {
			return errors.New("it has not")
		}
		return nil
	})
}

func TestADrainCopiesNoWrongBlock(t *testing.T) {
	for _, fault := range []mismatch.Cause{mismatch.Stored, mismatch.Transient} {
		t.Run(string(fault), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var c *Cell
				damage := func(seg *pb.Segment, shard int) { misdirect(t, c, seg, shard) }
				if fault == mismatch.Stored {
					c = start(t, Options{Chunkds: 6})
				} else {
					c, damage = startMisreading(t, Options{Chunkds: 6})
				}
				v, want, seg := selfSummedVolume(t, c)
				closed(t, v)
				finalized(t, c, "v")
				damage(seg, 0)
				cell := c.Dial()
				drainHolder(t, c, cell, seg, 0)
				if bad, compared := scrubbed(t, c, cell, true); len(bad) > 0 || compared == 0 {
					t.Errorf("a deep scrub of %d bytes of parity found %v", compared, bad)
				}
				holds(t, open(t, cell, "v", client.OpenOptions{}), want, 0)
			})
		})
	}
}

func TestARecoveryCopiesNoWrongBlock(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 6})
		_, want, seg := selfSummedVolume(t, c)
		misdirect(t, c, seg, 0)
		killHolders(c, seg, 1)
		v := open(t, c.Dial(), "v", forced)
		holds(t, v, want, 0)
		closed(t, v)
	})
}

func TestGarbageCollectionCopiesNoWrongBlock(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 5})
		v, want, seg := selfSummedVolume(t, c)
		closed(t, v)
		finalized(t, c, "v")
		misdirect(t, c, seg, 0)
		v = open(t, c.Dial(), "v", writing)
		const live = 16 * block
		if err := v.Discard(t.Context(), live, 3*mib-live); err != nil {
			t.Fatal(err)
		}
		flush(t, v)
		if _, err := v.Clean(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.Eventually("the damaged segment is freed", func() error {
			if segments(t, c, "v")[0].Id == seg.Id {
				return errors.New("it is not")
			}
			return nil
		})
		holds(t, v, want[:live], 0)
		closed(t, v)
	})
}
