package inprocess

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
)

// TestADeadlineThatTheDevicesCannotMeetIsRefusedAsOne reads with less time than each
// device takes. Sooner or later the servers know that and say so before they begin;
// what the caller hears is a deadline, whoever noticed first.
func TestADeadlineThatTheDevicesCannotMeetIsRefusedAsOne(t *testing.T) {
	t.Parallel() // on real time: the store holds locks while a slow disk waits, which would stop fake time
	long(t)
	var slow switched
	c := start(t, Options{Disk: func(int) (vfs.FS, error) {
		return vfs.NewShape(memfs.New(memfs.Options{Capacity: 1 << 40}), vfs.ShapeSpec{Latency: time.Second}, &slow), nil
	}})
	_, v := volume(t, c, 16*mib, 4, 2)
	write(t, v, pattern(1, 4*mib), 0)
	flush(t, v)
	slow.on.Store(true)
	buf := make([]byte, 4096)
	c.Eventually("a server refuses a read that it can't do in time", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		_, err := v.ReadAtContext(ctx, buf, 0)
		if !errors.Is(err, client.ErrDeadline) {
			t.Fatalf("a read without the time for it: %v", err)
		}
		if !strings.Contains(err.Error(), "can't serve this before its deadline") {
			return fmt.Errorf("the newest answer: %w", err)
		}
		return nil
	})
	slow.on.Store(false)
	holds(t, v, pattern(1, 4*mib), 0)
	closed(t, v)
}

// TestALoneReadEndsWithItsContext cancels a small read that waits for its one answer
// while all servers stand still. Reads before it had no company either.
func TestALoneReadEndsWithItsContext(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3})
		_, v := volume(t, c, mib, 2, 1)
		write(t, v, pattern(1, mib), 0)
		flush(t, v)
		buffer := make([]byte, 4096)
		for i := range 100 {
			if _, err := v.ReadAt(buffer, int64(i)*4096); err != nil {
				t.Fatal(err)
			}
		}
		for _, s := range c.Chunkds {
			s.Pause()
		}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() {
			_, err := v.ReadAtContext(ctx, make([]byte, 4096), 0)
			ended <- err
		}()
		c.Eventually("a request is held up", func() error {
			for _, s := range c.Chunkds {
				if s.data.holds() {
					return nil
				}
			}
			return errors.New("none is")
		})
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("a canceled read ended with: %v", err)
		}
		for _, s := range c.Chunkds {
			s.Resume()
		}
		holds(t, v, pattern(1, mib), 0)
		closed(t, v)
	})
}

// Each read gives up before its request counts as late.
func TestImpatientReadsGetAroundASilentServer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3})
		cell, v := volume(t, c, mib, 2, 1)
		want := pattern(1, mib)
		write(t, v, want, 0)
		closed(t, v)
		s, _ := placed(c, finalized(t, c, "v")[0], 0)
		v = open(t, cell, "v", client.OpenOptions{})
		holds(t, v, want[:4096], 0) // connects
		s.Pause()
		defer s.Resume()
		c.Eventually("a read is in time", func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			defer cancel()
			return reads(ctx, v, want[:4096], 0)
		})
		if v.Stats().DegradedReads == 0 {
			t.Error("no read missed the server")
		}
	})
}
