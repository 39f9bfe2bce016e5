// Package consensustest provides a consensus.Store without Raft, for tests of the controllers.
package consensustest

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/consensus"
	"strake/meta/replica"
	"strake/meta/state"
	"strake/proto/pb"
)

// Replica commits each command at once, to a real state machine.
type Replica struct {
	Peers []replica.Member // what Members returns

	mu    sync.Mutex
	state *state.State // guarded by mu
}

// New returns the Store of a cell that an early release has formed. It has the given number of
// chunk servers, each with one device of 1 GiB that has the server's id. No other process can be
// reached.
func New(t *testing.T, servers int) *consensus.Store {
	t.Helper()
	r := &Replica{state: state.New()}
	s := &consensus.Store{Replica: r, Runtime: task.Real, Log: slog.New(slog.DiscardHandler), View: r.view,
		Updating: task.NewSemaphore(task.Real, 1),
		Peek:     func(*pb.PeekRequest) *pb.PeekReply { return &pb.PeekReply{Id: "self", Reads: state.Version} },
		Dial: func(addr string) (grpc.ClientConnInterface, error) {
			return nil, errs.New(errs.Unavailable, "", "%s is unreachable", addr)
		}}
	err := s.Do(t.Context(), state.FormCell{Cell: 1})
	for i := range byte(servers) {
		device := state.DeviceReport{UUID: layout.UUID{2, i + 1}, Path: "/mnt/a", Total: 1 << 30, Incarnation: 5}
		err = cmp.Or(err, s.Do(t.Context(), state.RegisterServer{UUID: layout.UUID{1, i + 1}, DataAddress: fmt.Sprintf("host%d:1", i+1), Devices: []state.DeviceReport{device}}))
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func (r *Replica) view() *state.View {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state.View()
}

// Propose implements consensus.Replica.
func (r *Replica) Propose(_ context.Context, command []byte) (any, error) {
	cmd, err := state.Decode(command)
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state.Apply(r.state.View().Applied()+1, cmd), nil
}

// Read implements consensus.Replica.
func (r *Replica) Read(context.Context) error { return nil }

// Members implements consensus.Replica.
func (r *Replica) Members() []replica.Member { return r.Peers }
