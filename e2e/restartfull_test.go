package e2e

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/internal/skiptest"
)

var restartCycles = flag.Int("restart.cycles", 0, "cycles of TestAFullCellRecoversFromEveryRestart at each fill; 0 skips it")

const (
	// Each device has restartDevice bytes for shards, beside its append log and index.
	restartDevice   = 128 << 20
	restartOverhead = 34 << 20
	restartPiece    = 512 << 10
	restartDepth    = 4
	// A server stays down until no write has finished for blockedAfter, or for longestOutage.
	blockedAfter  = 5 * time.Second
	longestOutage = time.Minute
	// hangAfter is how long no write may finish once all servers are up.
	hangAfter = 2 * time.Minute
)

// overwriter overwrites a volume at random, and keeps a copy of what it must hold.
type overwriter struct {
	t       *testing.T
	volume  *client.Volume
	content []byte
	random  *rand.ChaCha8
	batch   []*client.Completion // writes that have not finished
}

// advance finishes the batch of writes, or submits a new one and finishes that. It reports whether
// no write took longer than limit. Any error of a write fails the test.
func (o *overwriter) advance(limit time.Duration) bool {
	if len(o.batch) == 0 {
		pieces := rand.New(o.random).Perm(len(o.content) / restartPiece)
		for _, i := range pieces[:restartDepth] {
			piece := o.content[i*restartPiece:][:restartPiece]
			_, _ = o.random.Read(piece) // It never fails.
			o.batch = append(o.batch, o.volume.WriteAsync(piece, int64(i*restartPiece)))
		}
	}
	for ; len(o.batch) > 0; o.batch = o.batch[1:] {
		ctx, cancel := context.WithTimeout(o.t.Context(), limit)
		err := o.batch[0].Wait(ctx)
		late := ctx.Err() != nil
		cancel()
		if err != nil && late {
			return false
		}
		check(o.t, err)
	}
	return true
}

// verify flushes the volume and compares all of it.
func (o *overwriter) verify() {
	ctx, cancel := context.WithTimeout(o.t.Context(), hangAfter)
	defer cancel()
	check(o.t, o.volume.Flush(ctx))
	got := make([]byte, restartPiece)
	for at := 0; at < len(o.content); at += restartPiece {
		_, err := o.volume.ReadAt(got, int64(at))
		check(o.t, err)
		if !bytes.Equal(got, o.content[at:][:restartPiece]) {
			o.t.Fatalf("wrong bytes at %d", at)
		}
	}
}

// TestAFullCellRecoversFromEveryRestart kills one of k+m servers until overwrites block, and starts
// it again. A quarter of the volume must then be overwritten, and every byte be right.
func TestAFullCellRecoversFromEveryRestart(t *testing.T) {
	if *restartCycles == 0 {
		skiptest.RunBy(t, "test-restarts")
	}
	for _, percent := range []int{66, 80} {
		t.Run(fmt.Sprint(percent, "-percent"), func(t *testing.T) {
			c := start(t, localcell.Options{Chunkds: 6, ChunkdArgs: []string{"--capacity", fmt.Sprint(restartDevice + restartOverhead)}}) // 4+2
			size := 4 * restartDevice * percent / 100 / restartPiece * restartPiece
			create(t, c, "v", int64(size/4096))
			o := &overwriter{t: t, content: make([]byte, size), random: rand.NewChaCha8([32]byte{})}
			_, _ = o.random.Read(o.content)
			o.volume = open(t, c, "v", client.OpenOptions{Write: true})
			for at := 0; at < size; at += restartPiece {
				_, err := o.volume.WriteAt(o.content[at:][:restartPiece], int64(at))
				check(t, err)
			}
			for cycle := range *restartCycles {
				server := c.Chunkds[rand.New(o.random).IntN(len(c.Chunkds))]
				check(t, server.Kill())
				killed, batches := time.Now(), 0
				for time.Since(killed) < longestOutage && o.advance(blockedAfter) {
					batches++
				}
				check(t, server.Restart())
				restarted := time.Now()
				for range size / 4 / restartPiece / restartDepth {
					if !o.advance(hangAfter) {
						t.Fatalf("cycle %d: no write has finished for %v, although %s is back", cycle+1, hangAfter, server.Name)
					}
				}
				o.verify()
				t.Logf("cycle %d: %d MiB written in %v without %s; recovered and verified in %v", cycle+1, batches*restartDepth*restartPiece>>20,
					restarted.Sub(killed).Round(time.Second), server.Name, time.Since(restarted).Round(time.Second))
			}
		})
	}
}
