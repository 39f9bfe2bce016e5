// Command interfaces runs one workload through the Go client, for e2e/python/bench_interfaces.py. That benchmark
// compares every other interface with it.
//
// Usage: interfaces WORKLOAD NAME BYTES. It prints a line once the volume is open, begins when it has read a line, and
// then prints the bytes that it has moved.
package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	mathrand "math/rand/v2"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
)

// smallRun is how long a workload of small requests lasts.
const smallRun = 2 * time.Second

type workload struct {
	bytes, depth int
	write        bool
	random       bool
	timed        bool // it lasts for smallRun, and each write is flushed
}

var workloads = map[string]workload{
	"read-large":   {bytes: 4 << 20, depth: 16},
	"read-samples": {bytes: 110_000, depth: 64, random: true},
	"read-small":   {bytes: 4096, depth: 1, random: true, timed: true},
	"write-large":  {bytes: 4 << 20, depth: 16, write: true},
	"write-small":  {bytes: 4096, depth: 1, write: true, random: true, timed: true},
}

func main() {
	if len(os.Args) != 4 || workloads[os.Args[1]].depth == 0 {
		log.Fatal("usage: interfaces WORKLOAD NAME BYTES")
	}
	size, err := strconv.ParseInt(os.Args[3], 10, 64)
	if err == nil {
		err = workloads[os.Args[1]].serve(context.Background(), os.Args[2], size)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func (w workload) serve(ctx context.Context, name string, size int64) error {
	cfg, err := client.LoadConfig(ctx)
	if err != nil {
		return err
	}
	cell, err := client.Dial(ctx, cfg)
	if err != nil {
		return err
	}
	defer cell.Close()
	v, err := cell.Open(ctx, name, client.OpenOptions{Write: w.write})
	if err != nil {
		return err
	}
	buffers := make([][]byte, w.depth)
	for i := range buffers {
		buffers[i] = make([]byte, w.bytes)
		rand.Read(buffers[i])
	}
	fmt.Println("ready")
	if _, err := bufio.NewReader(os.Stdin).ReadString('\n'); err != nil {
		return errors.Join(err, v.Close())
	}
	moved, err := w.run(ctx, v, buffers, size/int64(w.bytes))
	if err == nil {
		fmt.Println(moved)
	}
	return errors.Join(err, v.Close())
}

// run makes the requests, with one goroutine for each buffer. The volume has room for so many of them.
func (w workload) run(ctx context.Context, v *client.Volume, buffers [][]byte, places int64) (moved int64, err error) {
	var begun, done atomic.Int64
	var group errgroup.Group
	end := time.Now().Add(smallRun)
	for _, buffer := range buffers {
		group.Go(func() error {
			for {
				place := begun.Add(1) - 1
				if w.timed && time.Now().After(end) || !w.timed && place >= places {
					return nil
				}
				if w.random {
					place = mathrand.Int64N(places)
				}
				if err := w.request(ctx, v, buffer, place*int64(w.bytes)); err != nil {
					return err
				}
				done.Add(int64(w.bytes))
			}
		})
	}
	err = group.Wait()
	if err == nil && w.write {
		err = v.Flush(ctx)
	}
	return done.Load(), err
}

func (w workload) request(ctx context.Context, v *client.Volume, buffer []byte, at int64) (err error) {
	if !w.write {
		_, err = v.ReadAt(buffer, at)
		return err
	}
	_, err = v.WriteAt(buffer, at)
	if err == nil && w.timed {
		err = v.Flush(ctx)
	}
	return err
}
