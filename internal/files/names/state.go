package names

import (
	"slices"
	"syscall"

	"google.golang.org/protobuf/proto"

	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/kv"
	"strake/internal/planted"
)

// all is the limit of View.rows for none.
const all = -1

// State is the newest state. It is not safe for concurrent use.
type State struct {
	View
	// Cleaning holds the volumes that must not be granted now.
	Cleaning map[uint64]bool
	// Unfit holds the volumes that the cell has found damaged, or that need a recovery. They are not granted either.
	Unfit map[uint64]bool
	// CacheLimit, if not 0, is a size in bytes to which a cache shrinks, because other data needs the space.
	CacheLimit uint64

	now  uint64     // of the request
	log  []byte     // entries since Take
	undo []kv.Entry // of the transaction
}

// NewState returns a State that continues from a View.
func NewState(v *View) *State {
	return &State{View: View{v.Settings, v.header, v.tree.Copy()}, Cleaning: map[uint64]bool{}}
}

// Pending returns the size of the entries that Take would return.
func (s *State) Pending() int { return len(s.log) }

// Take returns the entries of all transactions since its last call, and the state after them.
func (s *State) Take() (entries []byte, after *View) {
	if len(s.log) > 0 {
		s.put(headerRow, s.header.encode())
	}
	entries, s.log, s.undo = s.log, nil, nil
	return entries, &View{s.Settings, s.header, s.tree.Copy()}
}

func (s *State) put(key, value string) { s.apply(kv.Entry{Key: key, Value: value}) }
func (s *State) delete(key string)     { s.apply(kv.Entry{Key: key, Deleted: true}) }
func (s *State) putInode(in *inode)    { s.put(pack(inodes, in.number), in.encode()) }
func (s *State) putVolume(v volume)    { s.put(pack(volumes, v.number), v.encode()) }

func (s *State) apply(e kv.Entry) {
	s.undo, s.log = append(s.undo, s.tree.Apply(e)), e.Append(s.log)
}

// transact runs change as a transaction. If that fails or writes nothing, the state stays as it was.
func (s *State) transact(change func() syscall.Errno) syscall.Errno {
	before, logged := s.header, len(s.log)
	s.undo = s.undo[:0]
	s.clock++
	errno := change()
	if errno != 0 {
		for _, e := range slices.Backward(s.undo) {
			s.tree.Apply(e)
		}
		s.log = s.log[:logged]
	}
	if len(s.log) == logged {
		s.header = before
	}
	return errno
}

// do is transact for a change that cannot fail.
func (s *State) do(change func()) {
	_ = s.transact(func() syscall.Errno {
		change()
		return 0
	})
}

// Change carries out a request that is not one for Read, at a time in Unix nanoseconds. The reply may be sent
// once the state is durable.
func (s *State) Change(r *filespb.Request, now int64) *filespb.Reply {
	s.now = uint64(now)
	if _, ok := s.tree.Get(pack(sessions, r.Session)); !ok && r.GetOpenSession() == nil {
		return &filespb.Reply{Expired: true}
	}
	if r.Number == 0 || planted.Is(planted.RetryDoneTwice) {
		return s.execute(r)
	}
	if !Numbered(r) || r.Slot >= files.Slots {
		return &filespb.Reply{Errno: uint32(syscall.EINVAL)}
	}
	key, last := pack(replies, r.Session, uint64(r.Slot)), uint64(0)
	value, _ := s.tree.Get(key)
	if value = unpack(value, &last); r.Number <= last { // the node no longer waits for an older one
		reply := &filespb.Reply{}
		if r.Number < last || proto.Unmarshal([]byte(value), reply) != nil {
			return &filespb.Reply{Errno: uint32(syscall.EIO)}
		}
		return reply
	}
	reply := s.execute(r)
	encoded, _ := proto.Marshal(reply) // it has no text that could be invalid
	s.do(func() { s.put(key, pack("", r.Number)+string(encoded)) })
	return reply
}

// Numbered reports whether a request needs a slot and a number, because repeating it would change its result.
func Numbered(r *filespb.Request) bool {
	switch r.Op.(type) {
	case *filespb.Request_Create, *filespb.Request_Remove, *filespb.Request_Rename, *filespb.Request_SetAttr,
		*filespb.Request_Commit, *filespb.Request_Grant, *filespb.Request_Evict:
		return true
	}
	return false
}

func (s *State) execute(r *filespb.Request) *filespb.Reply {
	reply := &filespb.Reply{}
	if errno := s.transact(func() syscall.Errno { return s.dispatch(r, reply) }); errno != 0 {
		return &filespb.Reply{Errno: uint32(errno), Holder: reply.Holder}
	}
	return reply
}

func (s *State) dispatch(r *filespb.Request, reply *filespb.Reply) syscall.Errno {
	switch op := r.Op.(type) {
	case *filespb.Request_OpenSession:
		return s.openSession(op.OpenSession, reply)
	case *filespb.Request_CloseSession:
		s.endSession(r.Session)
	case *filespb.Request_Heartbeat:
		s.heartbeat(r.Session, op.Heartbeat, reply)
	case *filespb.Request_Open:
		return s.openForWriting(r.Session, op.Open, reply)
	case *filespb.Request_Create:
		return s.create(r.Session, op.Create, reply)
	case *filespb.Request_Remove:
		return s.remove(op.Remove)
	case *filespb.Request_Rename:
		return s.rename(r.Session, op.Rename)
	case *filespb.Request_SetAttr:
		return s.setAttr(op.SetAttr, reply)
	case *filespb.Request_Commit:
		return s.commit(r.Session, op.Commit, reply)
	case *filespb.Request_Grant:
		return s.grant(r.Session, op.Grant.GetVolume(), reply)
	case *filespb.Request_Evict:
		if !s.Cache || !s.evict(s.used-min(s.used, op.Evict.GetBlocks())) {
			return syscall.ENOSPC
		}
	default:
		return syscall.EINVAL
	}
	return 0
}
