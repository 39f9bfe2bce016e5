package server_test

import (
	"context"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"strake/files"
	"strake/files/filestest"
	"strake/files/server"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/proto/filespb"
)

// session makes the calls of one node by hand.
type session struct {
	t          *testing.T
	cell       *filestest.Cell
	ctx        context.Context
	id, number uint64
}

func inCell(t *testing.T, test func(t *testing.T, cell *filestest.Cell)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, filestest.New(t, 1<<30)) })
}

func openSession(t *testing.T, cell *filestest.Cell) *session {
	return openSessionAs(t.Context(), t, cell)
}

func openSessionAs(ctx context.Context, t *testing.T, cell *filestest.Cell) *session {
	s := &session{t: t, cell: cell, ctx: ctx}
	s.id = s.call(&filespb.Request{Op: &filespb.Request_OpenSession{OpenSession: &filespb.OpenNodeSession{Owner: "a test"}}}).Session
	return s
}

func (s *session) tryOn(to *server.Server, r *filespb.Request) (*filespb.Reply, error) {
	r.Session = s.id
	return to.Call(s.ctx, r)
}

func (s *session) call(r *filespb.Request) *filespb.Reply {
	s.t.Helper()
	reply, err := s.tryOn(s.cell.Server(), r)
	if err != nil {
		s.t.Errorf("%v: %v", r, err)
	}
	return reply
}

func (s *session) expect(want syscall.Errno, r *filespb.Request) *filespb.Reply {
	s.t.Helper()
	reply := s.call(r)
	if got := syscall.Errno(reply.GetErrno()); got != want || reply.GetExpired() {
		s.t.Errorf("%v: got errno %d and expired %t, want errno %d", r, got, reply.GetExpired(), want)
	}
	return reply
}

func (s *session) create(name string, kind uint32) *filespb.Request {
	s.number++
	create := &filespb.Create{Dir: files.RootInode, Name: []byte(name), Mode: kind}
	return &filespb.Request{Number: s.number, Op: &filespb.Request_Create{Create: create}}
}

func lookup(name string) *filespb.Request {
	return &filespb.Request{Op: &filespb.Request_Lookup{Lookup: &filespb.Lookup{Dir: files.RootInode, Name: []byte(name)}}}
}

func lock(inode uint64) *filespb.Request {
	return &filespb.Request{Op: &filespb.Request_Open{Open: &filespb.Open{Inode: inode, Write: true}}}
}

func heartbeat(seen uint64, locks ...uint64) *filespb.Request {
	return &filespb.Request{Op: &filespb.Request_Heartbeat{Heartbeat: &filespb.NodeHeartbeat{Seen: seen, Locks: locks}}}
}

func TestNoReplyRevealsAChangeBeforeItIsDurable(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		a, b := openSession(t, cell), openSession(t, cell)
		disk := make(chan struct{})
		cell.SetFaults(filestest.Faults{Write: func(string) error {
			<-disk
			return nil
		}})
		replies := make(chan *filespb.Reply, 2)
		go func() { replies <- a.expect(0, a.create("d", syscall.S_IFDIR)) }()
		synctest.Wait()
		go func() { replies <- b.expect(syscall.EEXIST, b.create("d", syscall.S_IFDIR)) }()
		synctest.Wait()
		b.expect(syscall.ENOENT, lookup("d"))
		if len(replies) > 0 {
			t.Error("a reply was sent while the log was not written")
		}
		close(disk)
		<-replies
		<-replies
		b.expect(0, lookup("d"))
	})
}

func TestTheNextServerRepeatsTheReplyToARequestThatWasDone(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		a := openSession(t, cell)
		create := a.create("f", syscall.S_IFREG)
		first := a.expect(0, create)
		cell.StartServer()
		if again := a.expect(0, create); again.GetAttr().GetInode() != first.Attr.Inode {
			t.Errorf("got %v, and the first time %v", again, first)
		}
		a.expect(syscall.EEXIST, a.create("f", syscall.S_IFREG))
	})
}

func TestAReplacedServerStopsAnsweringBeforeItsSuccessorStarts(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		a, old := openSession(t, cell), cell.Server()
		cell.StartServer()
		synctest.Wait()
		// The old server cannot learn from the leader that it was replaced.
		cell.SetFaults(filestest.Faults{Report: func() error { return errs.New(errs.Unavailable, "", "the leader is cut off") }})
		a.expect(0, a.create("d", syscall.S_IFDIR))
		if reply, err := a.tryOn(old, lookup("d")); errs.KindOf(err) != errs.Unavailable {
			t.Errorf("the replaced server answers %v, %v", reply, err)
		}
	})
}

func TestASilentNodeKeepsItsLockUntilItsSessionExpires(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		silent, waiter := openSession(t, cell), openSession(t, cell)
		file := silent.expect(0, silent.create("f", syscall.S_IFREG)).Attr.Inode
		wait := func(seconds int) {
			for range seconds {
				time.Sleep(time.Second)
				waiter.expect(0, heartbeat(waiter.id))
			}
		}
		wait(19)
		if holder := waiter.expect(syscall.EBUSY, lock(file)).Holder; holder.GetSession() != silent.id || !holder.GetSilent() {
			t.Errorf("the holder is %v", holder)
		}
		wait(2)
		waiter.expect(0, lock(file))
		if !silent.call(lookup("f")).Expired {
			t.Error("the silent node's session is still open")
		}
	})
}

func TestAHeartbeatReleasesOnlyLocksThatTheNodeKnowsOf(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		a, b := openSession(t, cell), openSession(t, cell)
		created := a.expect(0, a.create("f", syscall.S_IFREG))
		file := created.Attr.Inode
		a.expect(0, heartbeat(a.id)) // It was sent before the reply arrived.
		b.expect(syscall.EBUSY, lock(file))
		a.expect(0, heartbeat(created.Clock, file))
		b.expect(syscall.EBUSY, lock(file))
		a.expect(0, heartbeat(created.Clock))
		b.expect(0, lock(file))
	})
}

func TestRemovingADirectoryWaitsForTheLeasesOnIt(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		a, b := openSession(t, cell), openSession(t, cell)
		a.expect(0, a.create("d", syscall.S_IFDIR))
		leasedAt := time.Now()
		cached := lookup("d")
		cached.Cache = &filespb.NameCache{}
		if len(b.expect(0, cached).GetLease().GetDirectories()) == 0 {
			t.Fatal("the lookup got no lease")
		}
		a.expect(0, &filespb.Request{Op: &filespb.Request_Remove{Remove: &filespb.Remove{Dir: files.RootInode, Name: []byte("d"), Directory: true}}})
		if waited := time.Since(leasedAt); waited < files.DirectoryLease {
			t.Errorf("the directory was removed %v into a lease of %v", waited, files.DirectoryLease)
		}
	})
}

func TestAReadOnlyCallerChangesNothing(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		writer := openSession(t, cell)
		created := writer.expect(0, writer.create("f", syscall.S_IFREG))
		readOnly := identity.Unrestricted()
		readOnly.ReadOnly = true
		reader := openSessionAs(identity.NewContext(t.Context(), readOnly), t, cell)
		reader.expect(0, lookup("f"))
		reader.expect(0, heartbeat(reader.id))
		reader.expect(syscall.EROFS, reader.create("g", syscall.S_IFREG))
		reader.id = writer.id // This heartbeat would release the writer's lock.
		reader.expect(syscall.EROFS, heartbeat(created.Clock))
	})
}

func TestAServerInUseStopsOnlyByForce(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		a := openSession(t, cell)
		if err := cell.Server().Stop(t.Context(), false); errs.KindOf(err) != errs.Busy {
			t.Errorf("without force: %v", err)
		}
		a.expect(syscall.ENOENT, lookup("f"))
		if err := cell.Server().Stop(t.Context(), true); err != nil {
			t.Errorf("with force: %v", err)
		}
		if _, err := a.tryOn(cell.Server(), lookup("f")); errs.KindOf(err) != errs.Unavailable {
			t.Errorf("after the stop: %v", err)
		}
	})
}
