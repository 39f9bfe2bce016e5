package server

import (
	"testing"

	"strake/chunkd/format"
	"strake/chunkd/readcache"
	"strake/chunkd/store"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
	"strake/proto/frame"
	"strake/proto/stripe"
)

// openStore gives a device's real store over a file system.
func openStore(t testing.TB, fsys vfs.FS) *store.Store {
	t.Helper()
	return openStoreWith(t, fsys, store.Options{})
}

// cached returns the options of a store with a read cache.
func cached() store.Options { return store.Options{Cache: readcache.New(8 << 20)} }

func openStoreWith(t testing.TB, fsys vfs.FS, opts store.Options) *store.Store {
	t.Helper()
	id := format.Superblock{Cell: testCell, Server: layout.UUID{1}, UUID: layout.UUID{2}}
	if err := store.Format(fsys, id); err != nil {
		t.Fatal(err)
	}
	s, err := store.Open(fsys, id, opts)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.SetDevice(testDevice); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Errorf("close store: %v", err)
		}
	})
	return s
}

// onDisk returns a directory of the real file system.
func onDisk(t testing.TB) vfs.FS {
	t.Helper()
	fsys, err := vfs.NewOS(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return fsys
}

// sealedShard stores a finalized shard of units of 1 MiB, and returns its bytes.
func sealedShard(t testing.TB, s Store, at frame.ShardRef, units int) (data []byte) {
	t.Helper()
	shard(t, s, at, layout.ShardOffset(max(units, 4)<<20))
	var seal stripe.ShardSeal
	for i := range units {
		meta, payload := unit(at, layout.Seq(i+1), layout.ShardOffset(i<<20), 1<<20)
		body, err := frame.DecodeAppend(meta)
		if err == nil {
			err = s.Append(store.Append{Ref: at, Epoch: 1, Header: body.Header, Payload: payload})
		}
		if err != nil {
			t.Fatal(err)
		}
		h, _, _ := stripe.Decode(body.Header) // the store has accepted it
		seal.Add(h)
		data = append(data, payload...)
	}
	if err := s.Finalize(at, layout.Seq(units), seal); err != nil {
		t.Fatal(err)
	}
	return data
}

// eachStore runs a test over the fake and over the real store.
func eachStore(t *testing.T, test func(t *testing.T, c *cluster, s Store)) {
	t.Run("fake", func(t *testing.T) {
		c := start(t, Limits{})
		test(t, c, c.store)
	})
	t.Run("real", func(t *testing.T) {
		s := openStore(t, memfs.New(memfs.Options{}))
		test(t, start(t, Limits{}, s), s)
	})
}
