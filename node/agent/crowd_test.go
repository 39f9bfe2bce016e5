package agent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"strake/client"
	"strake/internal/errs"
	wire "strake/proto/agent"
)

// Training gets so little that its reads take minutes. Inference must finish first, although it comes later.
func TestTrainingThatIsStuckDoesNotHoldUpInferenceBehindTheSameAgent(t *testing.T) {
	t.Parallel()
	const size, readers = 8 << 20, 12
	n, data := startNode(t, 64<<20), randomBytes(size)
	for _, name := range []string{"model", "kv"} {
		_, err := n.admin.CreateVolume(t.Context(), name, client.VolumeOptions{Size: size})
		n.must(err)
	}
	n.tag("model", "v1", 0, data)
	var crowd []func(context.Context)
	var finished atomic.Int32
	for range readers {
		a := n.connect("job")
		h := a.open(wire.Open{Name: "model@v1", Class: "training"})
		crowd = append(crowd, func(ctx context.Context) {
			a.conn.Do(ctx, wire.Request{Op: wire.OpRead, Handle: h.Handle, Buffer: a.buffer.Number}, encodeRanges(span(0, size, 0)))
			finished.Add(1)
		})
	}
	n.stifleTraining("model@v1")
	var reads sync.WaitGroup
	defer reads.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for _, read := range crowd {
		reads.Go(func() { read(ctx) })
	}
	n.cell.Eventually("the agent has the crowd's reads", func() error {
		if busy := n.busySessions(); busy+int(finished.Load()) < readers {
			return fmt.Errorf("%d sessions are busy", busy)
		}
		return nil
	})

	a := n.connect("job")
	model, kv := a.open(wire.Open{Name: "model@v1", Class: "inference"}), a.open(wire.Open{Name: "kv", Class: "inference", Write: true})
	for _, bytes := range []int{4 << 10, 64 << 10, 2 << 20} {
		a.expect(model, bytes, data[bytes:][:bytes])
		a.must(a.do(wire.OpWrite, kv, span(0, uint64(bytes), 0)))
		a.must(a.do(wire.OpFlush, kv))
	}
	if finished.Load() == readers {
		t.Error("training was not stuck")
	}
}

// stifleTraining gives that class the lowest possible limit.
func (n *node) stifleTraining(volume string) {
	v, err := n.admin.Open(n.Context(), volume, client.OpenOptions{Class: "training"})
	n.must(err)
	class, err := n.admin.Class(n.Context(), "training")
	n.must(err)
	class.Limit.Bytes = 256 << 10
	_, err = n.admin.SetClass(n.Context(), class)
	n.must(err)
	n.cell.Eventually("the servers have the limit", func() error {
		ctx, cancel := context.WithTimeout(n.Context(), 5*time.Second) // They refuse this deadline at once.
		defer cancel()
		if _, err := v.ReadAtContext(ctx, make([]byte, v.Size()), 0); !errors.Is(err, errs.Deadline) {
			return fmt.Errorf("a read returned %v", err)
		}
		return nil
	})
}

func (n *node) busySessions() (busy int) {
	n.server.mu.Lock()
	defer n.server.mu.Unlock()
	for s := range n.server.sessions {
		if s.busy.Load() {
			busy++
		}
	}
	return busy
}
