package server

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/internal/qos"
	"strake/internal/version"
	"strake/meta/replica"
	"strake/meta/state"
	"strake/proto/pb"
)

// instantLog is a Replica that commits each command at once. Of its members, only "self" answers.
type instantLog struct {
	Replica
	machine *Machine
	members []replica.Member
	mu      sync.Mutex
}

func (l *instantLog) Propose(_ context.Context, command []byte) (any, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.machine.Apply(l.machine.View().Applied()+1, time.Now(), command)
}

func (l *instantLog) Read(context.Context) error { return nil }
func (l *instantLog) Members() []replica.Member  { return l.members }

// lead has a new server lead for a minute.
func (l *instantLog) lead(t *testing.T, members ...replica.Member) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	l.members = members
	New(Options{Replica: l, Machine: l.machine, Logger: slog.New(slog.DiscardHandler),
		Peek: func(*pb.PeekRequest) *pb.PeekReply { return &pb.PeekReply{Id: "self", Reads: state.Version} },
		Dial: func(string) (grpc.ClientConnInterface, error) { return nil, errs.Unavailable },
	}).Lead(ctx, 1)
}

func TestOnlyANewCellGetsTheDefaultObjectiveFromALaterLeader(t *testing.T) {
	self, down := replica.Member{Address: "self"}, replica.Member{Address: "down"}
	for name, c := range map[string]struct {
		existing bool
		set      *qos.SLO // by an administrator, between the terms
		want     qos.SLO
	}{
		"new":           {want: qos.DefaultObjective()},
		"own objective": {set: &qos.SLO{P99: time.Second}, want: qos.SLO{P99: time.Second}},
		"no objective":  {set: &qos.SLO{}},
		"existing":      {existing: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			log := &instantLog{machine: NewMachine(nil)}
			inference := func() qos.Class {
				record, _ := log.machine.View().ClassByName("inference")
				return record.Class()
			}
			formed := state.FormCell{Cell: 2} // Its leader failed right after this command.
			if c.existing {
				formed.Cell = 1
			}
			_, _ = log.Propose(t.Context(), state.Encode(formed))
			if c.set != nil {
				class := inference()
				class.SLO = *c.set
				_, _ = log.Propose(t.Context(), state.Encode(state.SetClass{ID: 7, Class: state.RecordOf(class)}))
			}
			log.lead(t, self, down)
			if got := inference().SLO; got != c.want {
				t.Errorf("%s: got %+v, want %+v", name, got, c.want)
			}
			if got := version.Level(log.machine.View().Version()); got != version.Base {
				t.Errorf("%s: the leader left the cell at level %d, want %d", name, got, version.Base)
			}
		})
	}
}
