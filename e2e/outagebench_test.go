package e2e

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/e2e/testcell"
)

var outageDevice = flag.Int64("outage.device", 256, "MiB for shards on each of the nine devices of BenchmarkRackOutage")

const (
	outageWriters = 4
	outagePiece   = 1 << 20
	// outageTarget and outageRoom are the targets: the time to recover, and the share of the former room.
	outageTarget = 2 * time.Minute
	outageRoom   = 0.9
	// outageLimit bounds each step of the benchmark.
	outageLimit = 5 * time.Minute
)

// pieceWriter overwrites the pieces of a volume in a random order. The content of a piece follows from its version.
type pieceWriter struct {
	volume   *client.Volume
	order    []int  // of the pieces
	versions []byte // by piece
	next     int    // in order
}

func (w *pieceWriter) content(piece int) []byte {
	data := make([]byte, outagePiece)
	_, _ = rand.NewChaCha8([32]byte{w.versions[piece], byte(piece), byte(piece >> 8)}).Read(data) // It never fails.
	return data
}

// write writes the next n pieces, or fewer once stop is closed. It reports each on progress, if a receiver waits.
func (w *pieceWriter) write(ctx context.Context, n int, stop <-chan struct{}, progress chan<- struct{}) error {
	for range n {
		piece := w.order[w.next%len(w.order)]
		w.next++
		w.versions[piece]++
		if _, err := w.volume.WriteDurable(ctx, w.content(piece), int64(piece)*outagePiece); err != nil {
			return err
		}
		select {
		case <-stop:
			return nil
		case progress <- struct{}{}:
		default:
		}
	}
	return nil
}

// rackOutage is a cell of three racks that is three quarters full, and its writers.
type rackOutage struct {
	*testing.B
	cluster *localcell.Cluster
	cell    *client.Cell
	writers []*pieceWriter
	pieces  int // of each volume
}

func newRackOutage(b *testing.B) *rackOutage {
	o := &rackOutage{B: b, pieces: int(9 * *outageDevice * 3 / 4 * 4 / 6 / outageWriters)}
	o.cluster = testcell.New(b, localcell.Options{Binary: binary(b), Chunkds: 9, Racks: 3, MetaArgs: []string{"--rebuild-after", "10s"},
		ChunkdArgs: []string{"--capacity", fmt.Sprint(*outageDevice<<20 + restartOverhead), "--read-cache", "0"}})
	var err error
	o.cell, err = o.cluster.Dial(b.Context())
	o.must(err)
	b.Cleanup(func() { _ = o.cell.Close() })
	for i := range outageWriters {
		name := fmt.Sprint("v", i)
		_, err := o.cell.CreateVolume(b.Context(), name, client.VolumeOptions{Size: int64(o.pieces) * outagePiece, K: 4, M: 2})
		o.must(err)
		volume, err := o.cell.Open(b.Context(), name, client.OpenOptions{Write: true})
		o.must(err)
		o.writers = append(o.writers, &pieceWriter{volume: volume, order: rand.Perm(o.pieces), versions: make([]byte, o.pieces)})
	}
	o.startWriters(o.pieces, nil, nil)()
	for _, w := range o.writers { // Each overwrite then hits another segment.
		w.order = rand.Perm(o.pieces)
	}
	return o
}

func (o *rackOutage) must(err error) {
	o.Helper()
	if err != nil {
		o.Fatal(err)
	}
}

// startWriters lets each writer write n pieces, and returns a function that waits for them.
func (o *rackOutage) startWriters(n int, stop <-chan struct{}, progress chan<- struct{}) (wait func()) {
	results := make(chan error, len(o.writers))
	for _, w := range o.writers {
		go func() {
			ctx, cancel := context.WithTimeout(o.Context(), outageLimit)
			defer cancel()
			results <- w.write(ctx, n, stop, progress)
		}()
	}
	return func() {
		for range o.writers {
			o.must(<-results)
		}
	}
}

// await returns the first status that ok accepts.
func (o *rackOutage) await(what string, ok func(client.CellStatus) bool) client.CellStatus {
	for end := time.Now().Add(outageLimit); ; time.Sleep(250 * time.Millisecond) {
		s, err := o.cell.Status(o.Context())
		if err == nil && ok(s) {
			return s
		}
		if time.Now().After(end) {
			o.Fatalf("waiting until %s: %+v (%v)", what, s, err)
		}
	}
}

func (o *rackOutage) eachOfRack(do func(*localcell.Process) error) {
	for i := 0; i < len(o.cluster.Chunkds); i += 3 {
		o.must(do(o.cluster.Chunkds[i]))
	}
}

// BenchmarkRackOutage keeps one of three racks away for longer than the rebuild delay. The writers overwrite a tenth of
// the data, and go on until they wait for room. No write may fail. It then measures the recovery.
func BenchmarkRackOutage(b *testing.B) {
	o := newRackOutage(b)
	survives := func(s client.CellStatus) bool { return s.CanLose["rack"] == 1 }
	o.await("the cell survives a rack", survives)
	time.Sleep(3 * time.Second) // for the last heartbeats
	before := o.await("the cell survives a rack", survives)

	o.eachOfRack((*localcell.Process).Kill)
	o.await("the rebuild has stopped", func(s client.CellStatus) bool {
		return slices.ContainsFunc(s.Problems, func(text string) bool { return strings.Contains(text, "the rebuild is stuck") })
	})
	began := time.Now()
	o.startWriters(o.pieces/10+1, nil, nil)()
	b.ReportMetric(time.Since(began).Seconds(), "tenth-overwritten-s")

	stop, progress := make(chan struct{}), make(chan struct{})
	wait := o.startWriters(o.pieces, stop, progress)
	for stalled := false; !stalled; {
		select {
		case <-progress:
		case <-time.After(15 * time.Second):
			stalled = true
		}
	}
	b.ReportMetric(float64(o.writers[0].next-o.pieces)/float64(o.pieces), "overwritten-until-waiting")

	returned := time.Now()
	o.eachOfRack(func(p *localcell.Process) error { return p.Restart() })
	close(stop)
	wait()
	b.ReportMetric(time.Since(returned).Seconds(), "writes-resumed-s")
	o.await("the cell survives a rack again", survives)
	b.ReportMetric(time.Since(returned).Seconds(), "survives-rack-s")
	after := o.await("the cell has its room back", func(s client.CellStatus) bool {
		return survives(s) && float64(s.RoomBytes) >= outageRoom*float64(before.RoomBytes) || time.Since(returned) > outageTarget
	})
	b.ReportMetric(time.Since(returned).Seconds(), "room-back-s")
	b.ReportMetric(float64(after.RoomBytes)/float64(before.RoomBytes), "of-former-room")
	if time.Since(returned) > outageTarget {
		b.Errorf("the cell has not recovered within %v: it had %d MiB of room, and is now %+v", outageTarget, before.RoomBytes>>20, after)
	}
	o.verify()
}

func (o *rackOutage) verify() {
	got := make([]byte, outagePiece)
	for _, w := range o.writers {
		for piece := range o.pieces {
			_, err := w.volume.ReadAt(got, int64(piece)*outagePiece)
			o.must(err)
			if !bytes.Equal(got, w.content(piece)) {
				o.Fatalf("wrong bytes in piece %d", piece)
			}
		}
		o.must(w.volume.Close())
	}
}
