package inprocess

import (
	"context"
	"testing"

	"strake/client"
	"strake/internal/skiptest"
)

// TestASmallReadAllocatesNothing counts what a 4 KiB read allocates on its whole way:
// the client with a meter, the sockets, the chunk server and its store, all in this process. What
// the servers do beside it, heartbeats and the like, is not in the least of many counts.
func TestASmallReadAllocatesNothing(t *testing.T) {
	if slow > 1 {
		skiptest.RunBy(t, "test") // the race detector allocates
	}
	c := Start(t, Options{Chunkds: 3, Client: client.Config{Meter: &client.Meter{}}})
	cell, v := volume(t, c, mib, 2, 1)
	want := pattern(1, mib)
	write(t, v, want, 0)
	closed(t, v)
	v = open(t, cell, "v", client.OpenOptions{Class: "inference"})
	buffer, at := make([]byte, 4096), int64(0)
	read := func() {
		if _, err := v.ReadAt(buffer, at); err != nil {
			t.Fatal(err)
		}
		if _, err := v.ReadIn(context.Background(), "training", buffer, at); err != nil {
			t.Fatal(err)
		}
		at = (at + 37*4096) % mib
	}
	for range 500 { // pools and connections fill up
		read()
	}
	// The counts are short, because on a busy machine a long one always includes some of the servers' periodic work.
	const counts, readsPerCount = 500, 4
	least := testing.AllocsPerRun(readsPerCount, read)
	for range counts {
		least = min(least, testing.AllocsPerRun(readsPerCount, read))
	}
	if least > 0 {
		t.Errorf("%v allocations per read", least)
	}
	closed(t, v)
}
