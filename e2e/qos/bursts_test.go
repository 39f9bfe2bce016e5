package qos

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/e2e/inprocess"
)

const (
	// A deletion and a rebuild are watched for this long at most.
	watchedFor   = 4 * time.Second
	pollInterval = 100 * time.Millisecond
)

// write creates and fills a volume.
func (c *cluster) write(program *client.Cell, name, class string, size int64) error {
	ctx := c.t.Context()
	if _, err := program.CreateVolume(ctx, name, client.VolumeOptions{Size: size, Class: class}); err != nil {
		return err
	}
	v, err := program.Open(ctx, name, client.OpenOptions{Write: true})
	if err != nil {
		return err
	}
	return fill(ctx, v)
}

// fill writes a volume until it is full or ctx ends, and closes it. The data is mostly zeros, which take no memory in the drives.
func fill(ctx context.Context, v *client.Volume) error {
	p := make([]byte, 4*mib)
	p[0] = 1
	for at := int64(0); at < v.Size() && ctx.Err() == nil; at += int64(len(p)) {
		if _, err := v.WriteAt(p, at); err != nil {
			return err
		}
	}
	return v.Close()
}

func partOf(checkpoint string, rank int) string { return fmt.Sprint(checkpoint, "-", rank) }

// save has each trainer write its part of a checkpoint as fast as it can, while it goes on training.
func (c *cluster) save(checkpoint string) int64 {
	size := int64(c.servers) * checkpointBytes
	var ranks errgroup.Group
	for rank, program := range c.trainers {
		ranks.Go(func() error { return c.write(program, partOf(checkpoint, rank), "checkpoint", size/trainingNodes) })
	}
	c.must(ranks.Wait())
	return size
}

// hotStart has new nodes load the same half of a checkpoint, at once and in the same order.
func (c *cluster) hotStart(checkpoint string) (bytes int64) {
	var streams sync.WaitGroup
	for range hotStartNodes {
		program := c.Dial(c.AddNode())
		defer func() { c.must(program.Close()) }()
		for rank := range trainingNodes / 2 {
			v := c.open(program, partOf(checkpoint, rank), "checkpoint")
			bytes += v.Size()
			streams.Go(func() {
				p := make([]byte, mib)
				for at := int64(0); at < v.Size(); at += mib {
					c.read(v, p, at)
				}
			})
		}
	}
	streams.Wait()
	return bytes
}

// remove deletes a checkpoint, and returns the bytes that the drives have freed.
func (c *cluster) remove(checkpoint string) int64 {
	before := c.freeBytes()
	for rank := range c.trainers {
		c.must(c.admin.RemoveVolume(c.t.Context(), partOf(checkpoint, rank), true))
	}
	withParity := int64(c.servers) * checkpointBytes * 3 / 2
	watch(func() bool { return c.freeBytes()-before >= withParity })
	return c.freeBytes() - before
}

func (c *cluster) freeBytes() (free int64) {
	for _, d := range c.Drives {
		usage, err := d.Usage()
		c.must(err)
		free += int64(usage.Free)
	}
	return free
}

// loseServer stops a server and gives its drive up. It returns the bytes that the cell has rebuilt.
func (c *cluster) loseServer() int64 {
	// Placement goes by ids, which the servers get in any order.
	byID := func(a, b *inprocess.Chunkd) int { return cmp.Compare(a.ID(), b.ID()) }
	lost := slices.SortedFunc(slices.Values(c.Cell.Chunkds), byID)[c.random.IntN(c.servers)]
	id := lost.ID()
	lost.Kill()
	_, err := c.admin.ChangeServer(c.t.Context(), uint64(id), client.RemoveDevices)
	c.must(err)
	var progress client.RebuildInfo
	watch(func() bool {
		progress, err = c.admin.Rebuild(c.t.Context())
		c.must(err)
		return progress.RebuiltShards > 0 && progress.LostShards+progress.Running == 0
	})
	return int64(progress.RebuiltBytes)
}

// watch waits until some work is done and the drives have caught up with it, or for watchedFor.
func watch(done func() bool) {
	for began := time.Now(); !done() && time.Since(began) < watchedFor; {
		time.Sleep(pollInterval)
	}
	time.Sleep(pollInterval)
}
