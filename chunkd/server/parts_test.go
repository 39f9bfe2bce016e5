package server

import (
	"bytes"
	"testing"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
	"strake/proto/frame"
)

// TestTwoQuantaOfAReadAreAtTheDeviceAtOnce while its quanta are short: the device
// hangs in reads until there are two of them.
func TestTwoQuantaOfAReadAreAtTheDeviceAtOnce(t *testing.T) {
	shape, err := vfs.ParseShape("read=60MiB,write=600MiB,iops=4000,latency=1ms")
	if err != nil {
		t.Fatal(err)
	}
	s := openStore(t, vfs.NewShape(memfs.New(memfs.Options{}), shape, nil))
	c := start(t, Limits{}, s)
	shard(t, s, ref(9, 0), 4<<20)
	writer, p := c.connect(t), c.connect(t)
	meta, payload := unit(ref(9, 0), 1, 0, 1<<20)
	writer.refused(errs.OK, frame.Request{Kind: frame.Append, Epoch: 1, Class: 16}, meta, payload)
	if err := c.SetClass(layout.ClassInference, qos.Params{Target: 100 * time.Microsecond}); err != nil {
		t.Fatal(err)
	}
	p.refused(errs.OK, frame.Request{Kind: frame.Read, Class: layout.ClassInference}, readMeta(ref(9, 0), frame.ReadRange{Length: 4096}), nil)
	done := make(chan []byte)
	go func() {
		_, _, got := p.call(frame.Request{Kind: frame.Read, Class: layout.ClassTraining}, readMeta(ref(9, 0), frame.ReadRange{Length: 1 << 20}), nil)
		done <- got
	}()
	two := false
	for {
		select {
		case got := <-done:
			if !bytes.Equal(got, payload) {
				t.Error("what was read is not what was written")
			}
			if !two {
				t.Error("never were two quanta at the device")
			}
			return
		default:
			two = two || c.Stats()[0].Running == 2
		}
	}
}
