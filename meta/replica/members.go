package replica

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"strake/internal/errs"
)

const (
	// promoteLag is how many entries a new member may lag behind and still be promoted to voter.
	promoteLag = 64
	// memberPoll is the interval at which membership is polled.
	memberPoll = 50 * time.Millisecond
	// quorumTimeout is how long a removal waits for the remaining members to respond. It spans several heartbeats.
	quorumTimeout = time.Second
)

// Member is one server of the group.
type Member struct {
	Address   string
	Leader    bool
	Voter     bool
	Reachable bool   // it responded recently; known by the leader only
	Lag       uint64 // entries behind the leader; known by the leader only
}

// Members lists the group in the order in which its servers joined.
func (r *Replica) Members() []Member {
	rf, err := r.started()
	if err != nil {
		return nil
	}
	leader := r.Leader()
	last := rf.LastIndex()
	var list []Member
	for _, s := range rf.GetConfiguration().Configuration().Servers {
		m := Member{Address: string(s.Address), Leader: string(s.Address) == leader, Voter: s.Suffrage == raft.Voter}
		if s.ID == r.id {
			m.Reachable = true
		} else if k, ok := r.peers.of(s.ID); ok {
			m.Reachable = time.Since(k.at) < 3*r.opts.Timing.Heartbeat
			m.Lag = last - min(last, k.last)
		}
		list = append(list, m)
	}
	return list
}

// AddMember adds a server as a non-voter and waits until it has caught up and been promoted. If ctx ends first, the
// server stays a member and is promoted later. AddMember is idempotent.
func (r *Replica) AddMember(ctx context.Context, addr string) error {
	if _, err := r.leading(); err != nil {
		return err
	}
	if _, ok := r.member(addr); !ok {
		r.peers.forget(raft.ServerID(addr))
		err := r.await(func() raft.Future { return r.raft.AddNonvoter(raft.ServerID(addr), raft.ServerAddress(addr), 0, 0) })
		if err != nil {
			return r.typed(err, "add member "+addr)
		}
		r.log.Info("member added", "peer", addr)
	}
	for {
		if m, ok := r.member(addr); ok && m.Voter {
			return nil
		}
		select {
		case <-ctx.Done():
			return errs.New(errs.Unavailable, "add member "+addr, "it is a member, but has not caught up yet").
				WithHint("keep it running, and it becomes a voter once it has caught up; if it does not, check that its peers name a running member")
		case <-r.closed:
			return errs.New(errs.Unavailable, "add member "+addr, "this server is stopping")
		case <-time.After(memberPoll):
		}
		if _, err := r.leading(); err != nil {
			return err
		}
	}
}

// RemoveMember removes a server. Errors: NotFound; Conflict if it is the last voter, or if no majority would be
// reachable without it.
func (r *Replica) RemoveMember(_ context.Context, addr string) error {
	term, err := r.leading()
	if err != nil {
		return err
	}
	m, ok := r.member(addr)
	if !ok {
		return errs.New(errs.NotFound, "remove member "+addr, "the cell has no such member").
			WithHint("`strake status` lists the metadata servers")
	}
	voters := 0
	for _, o := range r.Members() {
		if o.Voter {
			voters++
		}
	}
	if m.Voter && voters == 1 {
		return errs.New(errs.Conflict, "remove member "+addr, "it is the only voting member").
			WithHint("add another member first")
	}
	if err := r.awaitQuorumWithout(addr, term); err != nil {
		return err
	}
	if err := r.removeServer(raft.ServerID(addr)); err != nil {
		return r.typed(err, "remove member "+addr)
	}
	r.log.Info("member removed", "peer", addr)
	return nil
}

// removeServer commits a removal. A leader that has removed itself never releases r.verifying.
func (r *Replica) removeServer(id raft.ServerID) error {
	remove := func() raft.Future { return r.raft.RemoveServer(id, 0, 0) }
	if id != r.id {
		return r.await(remove)
	}
	if err := r.beginVerifying(); err != nil {
		return err
	}
	err := r.await(remove)
	if err != nil {
		r.endVerifying()
	}
	return err
}

// awaitQuorumWithout waits until a majority of the voters other than addr has responded. A removal
// takes effect as soon as it is written to the log. Without such a majority nothing more could be
// committed, and the removal could not be undone.
func (r *Replica) awaitQuorumWithout(addr string, term uint64) error {
	others := r.raft.GetConfiguration().Configuration()
	others.Servers = slices.DeleteFunc(slices.Clone(others.Servers), func(s raft.Server) bool { return string(s.Address) == addr })
	for round, begun := r.peers.begin(), time.Now(); !r.peers.confirm(r.id, others, round, term); time.Sleep(memberPoll) {
		if _, err := r.leading(); err != nil {
			return err
		}
		if time.Since(begun) > quorumTimeout {
			return errs.New(errs.Conflict, "remove member "+addr, "too few other members are reachable: without it the cell would have no majority").
				WithHint("bring back the members that `strake status` lists as unreachable, or remove them first")
		}
	}
	return nil
}

func (r *Replica) member(addr string) (Member, bool) {
	for _, m := range r.Members() {
		if m.Address == addr {
			return m, true
		}
	}
	return Member{}, false
}

// promote turns caught-up members into voters while this server leads.
func (r *Replica) promote(ctx context.Context) {
	ticker := time.NewTicker(memberPoll)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		for _, m := range r.Members() {
			if m.Voter || !m.Reachable || m.Lag > promoteLag || ctx.Err() != nil {
				continue
			}
			id, addr := raft.ServerID(m.Address), raft.ServerAddress(m.Address)
			if err := r.await(func() raft.Future { return r.raft.AddVoter(id, addr, 0, 0) }); err != nil {
				r.log.Warn("cannot promote member to voter", "peer", m.Address, "err", err)
				continue
			}
			r.log.Info("member promoted to voter", "peer", m.Address)
		}
	}
}
