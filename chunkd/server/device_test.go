package server

import (
	"testing"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs/memfs"
	"strake/proto/frame"
	"strake/proto/stripe"
)

// TestAShardOnTwoDevicesIsServedByGeneration: while it moves, the old generation
// answers from where it is, and goes without taking the new one along.
func TestAShardOnTwoDevicesIsServedByGeneration(t *testing.T) {
	a, b := openStore(t, memfs.New(memfs.Options{})), openStore(t, memfs.New(memfs.Options{}))
	old := ref(9, 0)
	moved := frame.ShardRef{ShardKey: old.ShardKey, Generation: old.Generation + 1}
	shard(t, a, old, 4<<20)
	c := start(t, Limits{}, a, b)
	shard(t, b, moved, 4<<20)
	c.Made(moved, testDevice+1)
	for _, w := range []struct {
		ref  frame.ShardRef
		want layout.DeviceID
	}{{old, testDevice}, {moved, testDevice + 1}, {ref(77, 0), testDevice}} {
		if d, err := c.devices.find(w.ref); err != nil || d.ID != w.want {
			t.Errorf("shard %v is served by %v, %v, want device %d", w.ref, d, err, w.want)
		}
	}
	if err := a.Delete(old); err != nil {
		t.Fatal(err)
	}
	c.Gone(old, testDevice)
	p := c.connect(t)
	read := frame.Request{Kind: frame.Read}
	p.refused(errs.OK, read, readMeta(moved, frame.ReadRange{Length: 4096}), nil)
	p.refused(errs.StaleGeneration, read, readMeta(old, frame.ReadRange{Length: 4096}), nil)
}

// TestWhatARebuildLeftOnAnotherDeviceHidesNoShard: its first try ended with that device.
func TestWhatARebuildLeftOnAnotherDeviceHidesNoShard(t *testing.T) {
	var stores []Store
	for range 3 {
		stores = append(stores, openStore(t, memfs.New(memfs.Options{})))
		shard(t, stores[len(stores)-1], ref(9, 0), 4<<20)
	}
	if err := stores[1].Finalize(ref(9, 0), 0, stripe.ShardSeal{}); err != nil {
		t.Fatal(err)
	}
	c := start(t, Limits{}, stores...)
	for _, i := range []layout.DeviceID{1, 0, 2} {
		if d, err := c.devices.find(ref(9, 0)); err != nil || d.ID != testDevice+i {
			t.Fatalf("served by device %d, %v; want %d", d.ID, err, testDevice+i)
		}
		if err := stores[i].Delete(ref(9, 0)); err != nil {
			t.Fatal(err)
		}
		c.Gone(ref(9, 0), testDevice+i)
	}
}
