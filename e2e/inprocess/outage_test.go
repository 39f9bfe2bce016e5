package inprocess

import (
	"context"
	"strings"
	"testing"
	"time"

	"strake/client"
)

func TestWaitForServersRidesOutAnOutageUntilTheDeadline(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3, Client: client.Config{WaitForServers: true}})
		cell, w := volume(t, c, 16*mib, 2, 1)
		want := pattern(1, mib)
		write(t, w, want, 0)
		closed(t, w)
		v, abandoned := open(t, cell, "v", client.OpenOptions{}), open(t, cell, "v", client.OpenOptions{})
		for _, s := range c.Chunkds {
			s.Kill()
		}
		done, ended := make(chan error, 2), make(chan error, 1)
		go func() { done <- reads(t.Context(), v, want, 0) }()
		go func() { ended <- reads(t.Context(), abandoned, want, 0) }()
		go func() {
			late, err := cell.Open(t.Context(), "v", client.OpenOptions{})
			if err == nil {
				defer late.Close()
				err = reads(t.Context(), late, want, 0)
			}
			done <- err
		}()

		ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second)
		defer cancel()
		began := time.Now()
		_, err := v.ReadAtContext(ctx, make([]byte, 4096), 0)
		fails(t, "a read with a deadline", err, client.ErrDeadline)
		if took := time.Since(began); took < 24*time.Second || took > 26*time.Second || !strings.Contains(err.Error(), "read segment") {
			t.Errorf("after %v: %v", took, err)
		}
		if len(done) > 0 || len(cell.Blocked()) < 3 {
			t.Fatalf("%d calls have ended, and these wait: %v", len(done), cell.Blocked())
		}
		closed(t, abandoned)
		fails(t, "a read of a handle that was closed", <-ended, client.ErrClosed)

		for _, s := range c.Chunkds {
			s.Restart()
		}
		for range 2 {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
	})
}
