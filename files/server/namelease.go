package server

import (
	"context"
	"syscall"
	"time"

	"strake/files"
	"strake/files/namelease"
	"strake/files/names"
	"strake/internal/plantedbug"
	"strake/internal/task"
	"strake/proto/filespb"
)

// This file applies the decisions of package namelease, whose doc.go describes the protocol. A term is one
// generation of a node's name cache, which is leased as a whole. A node guards an object by
// invalidating its own cached copy when it changes the object. A request that describes no cache gets no lease.

// listedDirectory returns the directory whose listing a request asks for, or 0.
func listedDirectory(r *filespb.Request) files.Inode {
	if r.Cache.GetEntries() == 0 {
		return 0
	}
	return files.Inode(max(r.GetLookup().GetDir(), r.GetList().GetDir()))
}

// read answers a request from the durable state, or returns nil if its session is unknown. It proposes the listing that
// the node has asked for, in a lease that Server.complete must confirm.
func (s *Server) read(r *filespb.Request) *filespb.Reply {
	session, dir, now := files.Session(r.Session), listedDirectory(r), s.cfg.RT.LeaseNow()
	s.mu.Lock()
	known := s.sessions[session] != nil
	s.noteDropped(r, now) // The node may just have given up what keeps it from getting the listing.
	s.wakeWatches(s.leases.MakeRoom(dir, now))
	mayList := dir != 0 && s.leases.MayList(session, dir, now)
	s.mu.Unlock()
	if !known {
		return nil
	}
	view := s.durable.Load()
	reply := view.ReadAt(r, s.cfg.RT.Now().UnixNano())
	if mayList && view.AddListing(r, reply) {
		reply.Lease = &filespb.NameLease{Listing: true, Directories: []*filespb.Attr{view.Directory(dir)}}
	}
	return reply
}

// proposeDirectories returns the directories that a node could cache from a reply, apart from a directory
// that the request lists. After a change of names, they are the parent directories, whose times have
// changed.
func (s *Server) proposeDirectories(r *filespb.Request, reply *filespb.Reply) (list []*filespb.Attr) {
	if r.Cache == nil {
		return nil
	}
	isKept := r.GetLookup() != nil || r.GetGetAttr() != nil
	if isKept && reply.Attr.GetMode()&syscall.S_IFMT == syscall.S_IFDIR {
		return []*filespb.Attr{reply.Attr}
	}
	parents := []uint64{r.GetCreate().GetDir(), r.GetLink().GetDir(), r.GetRemove().GetDir(), r.GetRename().GetDir(), r.GetRename().GetToDir()}
	for _, dir := range parents {
		if dir == 0 {
			continue
		}
		if a := s.durable.Load().Directory(files.Inode(dir)); a != nil {
			list = append(list, a)
		}
	}
	return list
}

// lease gives a reply its lease, and adds the parts of directories and of the proposed listing that the
// node may keep. The caller holds mu.
func (s *Server) lease(r *filespb.Request, reply *filespb.Reply, directories []*filespb.Attr) {
	proposed, now := reply.Lease, s.cfg.RT.LeaseNow()
	reply.Lease = nil
	s.noteDropped(r, now)
	node := s.sessions[files.Session(r.Session)]
	renews := names.Reads(r) || r.GetCreate() != nil || r.GetCommit() != nil || len(directories) > 0
	if node == nil || r.Cache == nil || !renews {
		return
	}
	described := namelease.Reply{
		To: files.Session(r.Session), Clock: files.Clock(reply.Clock), ServesUntil: s.validUntil, ReadOnly: node.readOnly,
		Confirms: r.Cache.Confirmed != nil,
	}
	lease, ok := s.leases.Renew(described, now)
	if !ok {
		return
	}
	out := s.emptyLease(s.leases.Revocations(described.To))
	out.Nanoseconds = int64(lease.Length)
	for _, a := range directories {
		if lease.AddDirectory(files.Inode(a.Inode)) {
			out.Directories = append(out.Directories, a)
		}
	}
	if dir := listedDirectory(r); proposed != nil && lease.AddListing(dir) {
		out.Listing, out.Directories = true, append(out.Directories, proposed.Directories...)
		for _, e := range reply.Entries {
			e.Leased = e.Leased && lease.AddListed(dir, files.Inode(e.Inode))
		}
	}
	if !s.state.Cache { // A cache can evict a file in any transaction.
		out.ExactTimes = leaseTimes(lease, r, reply, out)
	}
	reply.Lease = out
}

// emptyLease returns a lease that carries a term's revocations, and grants nothing yet.
func (s *Server) emptyLease(r namelease.Revocations) *filespb.NameLease {
	revoked := &filespb.Revocations{Count: r.Count}
	for _, dir := range r.Listings {
		revoked.Listings = append(revoked.Listings, uint64(dir))
	}
	for _, inode := range r.Inodes {
		revoked.Inodes = append(revoked.Inodes, uint64(inode))
	}
	return &filespb.NameLease{Term: &filespb.Term{Epoch: s.epoch, Number: r.Term}, Revocations: revoked}
}

// leaseTimes leases the times of the directories in a reply where it can, and returns those directories. It leaves out
// the subdirectories in a listing that the node has not asked for, because changes in those should not recall it.
func leaseTimes(lease namelease.Lease, r *filespb.Request, reply *filespb.Reply, out *filespb.NameLease) (list []uint64) {
	for _, a := range out.Directories {
		if lease.AddTimes(files.Inode(a.Inode), false) {
			list = append(list, a.Inode)
		}
	}
	if !out.Listing || r.GetList() == nil {
		return list
	}
	for _, e := range reply.Entries {
		if e.Leased && e.Mode == syscall.S_IFDIR && lease.AddTimes(files.Inode(e.Inode), true) {
			list = append(list, e.Inode)
		}
	}
	return list
}

// noteDropped records the terms and the objects that a request reports as dropped by its node. The caller holds mu.
func (s *Server) noteDropped(r *filespb.Request, now time.Time) {
	session, dropped := files.Session(r.Session), r.Cache.GetDropped()
	if dropped.GetEpoch() == s.epoch && s.leases.Dropped(session, dropped.GetNumber(), now) {
		s.wakeChanges()
	}
	confirmed := r.Cache.GetConfirmed()
	if confirmed.GetTerm().GetEpoch() == s.epoch && s.leases.Confirm(session, confirmed.GetTerm().GetNumber(), confirmed.GetCount(), now) {
		s.wakeChanges()
	}
}

// forgetLeases releases the name leases of an ended session. Its process must have stopped using the
// session. The caller holds mu.
func (s *Server) forgetLeases(session files.Session) {
	s.leases.Forget(session, s.cfg.RT.LeaseNow())
	s.wakeChanges()
}

// wakeChanges wakes the changes that are waiting for leases to end. The caller holds mu.
func (s *Server) wakeChanges() {
	close(s.termEnded)
	s.termEnded = make(chan struct{})
}

// recalled returns the term that the node of a Watch should drop, or nil. The caller holds mu.
func (s *Server) recalled(r *filespb.Request) *filespb.Term {
	term := s.leases.Recalled(files.Session(r.Session))
	if term == 0 || r.Cache == nil {
		return nil
	}
	return &filespb.Term{Epoch: s.epoch, Number: term}
}

// revoked returns the revocations that the node of a Watch has yet to confirm, or nil. The caller holds mu.
func (s *Server) revoked(r *filespb.Request) *filespb.NameLease {
	revocations := s.leases.Revocations(files.Session(r.Session))
	if !revocations.Pending() || r.Cache == nil {
		return nil
	}
	return s.emptyLease(revocations)
}

// changeOf describes what a request would change now. The caller holds mu.
func (s *Server) changeOf(r *filespb.Request) namelease.Change {
	c := s.state.ChangeOf(r)
	if r.Cache != nil { // Otherwise the request has bypassed its node's cache, and guards nothing.
		c.By = files.Session(r.Session)
	}
	for _, inode := range r.Cache.GetGuarded() {
		c.Guarded = append(c.Guarded, files.Inode(inode))
	}
	return c
}

// changeAfterLeases applies a change once no node can use a cached copy of the objects that it affects. The
// set of those objects may differ after each wait. The caller holds mu, which it releases while it waits.
func (s *Server) changeAfterLeases(ctx context.Context, describe func() namelease.Change, apply func()) error {
	for {
		change, now := describe(), s.cfg.RT.LeaseNow()
		wait, recall := s.leases.Prepare(change, now)
		if wait == 0 || plantedbug.Is(plantedbug.ChangeUnderLease) {
			before := s.state.Clock()
			apply()
			s.leases.Record(change, before, s.state.Clock(), now)
			return nil
		}
		s.wakeWatches(recall)
		if err := s.awaitTerms(ctx, wait); err != nil {
			return err
		}
	}
}

// wakeWatches makes the Watch of each session return. The caller holds mu.
func (s *Server) wakeWatches(sessions []files.Session) {
	for _, session := range sessions {
		if node := s.sessions[session]; node != nil {
			task.Notify(node.asked)
		}
	}
}

// awaitTerms releases mu until a node has answered a recall, or for at most d. It reacquires mu even if the
// simulator kills the task.
func (s *Server) awaitTerms(ctx context.Context, d time.Duration) error {
	ended := s.termEnded
	s.mu.Unlock()
	defer s.mu.Lock()
	task.WaitFor(ctx, s.cfg.RT, ended, d)
	return s.ended(ctx)
}
