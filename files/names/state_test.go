package names

import (
	"encoding/hex"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"strake/files"
	"strake/files/kv"
	"strake/files/locks"
	"strake/proto/filespb"
)

var rewrite = flag.Bool("rewrite", false, "write the sample of the stored format; only before its release")

// driver makes random requests, many of them wrong.
type driver struct {
	*State
	r        *rand.Rand
	sessions [3]uint64
	grants   [3]*filespb.Range
	number   uint64
}

// some returns the root, or the last number in a random key with a prefix.
func (d *driver) some(prefix string) uint64 {
	rows := d.rows(prefix, "", all)
	if len(rows) == 0 || d.r.IntN(3) == 0 {
		return files.RootInode
	}
	key := decoder{rows[d.r.IntN(len(rows))].Key[len(prefix):]}
	return key.number()
}

func (d *driver) request(node int) *filespb.Request {
	r, name := &filespb.Request{Session: d.sessions[node]}, func() []byte { return []byte{byte('a' + d.r.IntN(4))} }
	switch grant := d.grants[node]; d.r.IntN(18) {
	case 0, 1:
		r.Op = &filespb.Request_Create{Create: &filespb.Create{Dir: d.some(inodes), Name: name(), Target: name(),
			Mode: []uint32{syscall.S_IFREG, syscall.S_IFREG, syscall.S_IFREG, syscall.S_IFDIR, syscall.S_IFLNK, syscall.S_IFIFO}[d.r.IntN(6)]}}
	case 7:
		r.Op = &filespb.Request_Link{Link: &filespb.Link{Inode: d.some(inodes), Dir: d.some(inodes), Name: name()}}
	case 8:
		xattr := &filespb.Xattr{Name: append([]byte(files.XattrPrefix), name()...), Value: make([]byte, d.r.IntN(9))}
		r.Op = &filespb.Request_SetXattr{SetXattr: &filespb.SetXattr{Inode: d.some(inodes), Xattr: xattr, Remove: d.r.IntN(3) == 0}}
	case 10:
		set, list := &filespb.SetAttr{Inode: d.some(inodes)}, [][]byte{{}, sharedWith(1), sharedWith(2), name()}
		if d.r.IntN(2) == 0 {
			set.AccessAcl = list[d.r.IntN(len(list))]
		} else {
			set.DefaultAcl = list[d.r.IntN(len(list))]
		}
		r.Op = &filespb.Request_SetAttr{SetAttr: set}
	case 11:
		r.Op = &filespb.Request_SetDirectoryQuota{SetDirectoryQuota: &filespb.SetDirectoryQuota{Inode: d.some(inodes), Remove: d.r.IntN(2) == 0}}
	case 9:
		set := &filespb.SetLocks{Inode: d.some(inodes), Claim: d.r.IntN(4) == 0}
		if d.r.IntN(3) > 0 {
			set.Added = locks.Whole(locks.Flock, 1, d.r.IntN(2) == 0).Message()
			set.Locks = []*filespb.Lock{set.Added}
		}
		r.Op = &filespb.Request_SetLocks{SetLocks: set}
	case 2:
		r.Op = &filespb.Request_Remove{Remove: &filespb.Remove{Dir: d.some(inodes), Name: name(), Directory: d.r.IntN(3) == 0}}
	case 3:
		r.Op = &filespb.Request_Rename{Rename: &filespb.Rename{Dir: d.some(inodes), Name: name(), ToDir: d.some(inodes), ToName: name()}}
	case 4:
		r.Op = &filespb.Request_Open{Open: &filespb.Open{Inode: d.some(inodes), Write: true}}
	case 5:
		r.Op = &filespb.Request_Grant{Grant: &filespb.Grant{Volume: grant.GetVolume()}}
	case 6:
		r.Op = &filespb.Request_Heartbeat{Heartbeat: &filespb.NodeHeartbeat{Seen: d.r.Uint64N(uint64(d.clock) + 1), Volumes: []uint64{grant.GetVolume()},
			Abandoned: []*filespb.Range{{Volume: grant.GetVolume(), Address: grant.GetAddress() + d.r.Uint64N(300), Count: 9}}}}
	default:
		e := &filespb.Extent{Block: d.r.Uint64N(20), Count: d.r.Uint64N(9), Volume: grant.GetVolume(), Address: grant.GetAddress() + d.r.Uint64N(300)}
		r.Op = &filespb.Request_Commit{Commit: &filespb.Commit{Inode: d.some(pack(writeLocks, r.Session)), Keep: d.r.Uint64N(99), Size: d.r.Uint64N(60 * files.BlockSize),
			Extents: []*filespb.Extent{e}, Positions: []*filespb.VolumePosition{{Volume: e.Volume, Seq: uint64(d.clock)}}, Stage: filespb.Commit_Stage(d.r.IntN(3)),
			Release: d.r.IntN(20) == 0}}
	}
	if d.number++; Numbered(r) {
		r.Number = d.number
	}
	return r
}

// step makes one request, and reports whether it was a commit that succeeded.
func (d *driver) step(t testing.TB) bool {
	node := d.r.IntN(3)
	if d.sessions[node] == 0 || d.r.IntN(200) == 0 {
		d.Expire(files.Session(d.sessions[node]), 1)
		d.sessions[node] = d.Change(&filespb.Request{Op: &filespb.Request_OpenSession{OpenSession: &filespb.OpenNodeSession{SharesLocks: node > 0}}}, 1).Session
	}
	r := d.request(node)
	reply := d.Change(r, int64(d.number))
	if clock := d.clock; r.Number != 0 && (d.Change(r, 0).Errno != reply.Errno || d.clock != clock) {
		t.Fatalf("%v was done twice", r)
	}
	if r.GetGrant() != nil && reply.Errno == 0 && !reply.Expired {
		d.grants[node] = reply.Ranges[0]
	}
	if d.r.IntN(30) == 0 {
		d.LabelSome(2)
		h := &Holders{Clock: d.clock - min(d.clock, 9), Snapshots: []Snapshot{{ID: uint64(d.clock / 500), Clock: d.clock / 500 * 500}}}
		d.SortGarbage(h, "")
		d.SortHeld(h, "")
	}
	return r.GetCommit() != nil && reply.Attr != nil
}

func newDriver(tree *kv.Tree, cache bool) *driver {
	return &driver{State: NewState(NewView(tree, Settings{Bytes: 30 * files.BlockSize, Cache: cache, AllowedFormat: files.FormatVersion})), r: rand.New(rand.NewPCG(1, 2))}
}

func encoded(tree *kv.Tree) string { return strings.Join(slices.Collect(tree.Pages()), "") }

func TestRandomRequestsKeepTheStateConsistentAndTheLogComplete(t *testing.T) {
	for _, cache := range []bool{false, true} {
		d, replayed, commits := newDriver(&kv.Tree{}, cache), &kv.Tree{}, 0
		for i := range 8000 {
			if d.step(t) {
				commits++
			}
			if i%50 != 0 {
				continue
			}
			entries, view := d.Take()
			for s := string(entries); s != ""; {
				e, n := kv.Next(s)
				replayed.Apply(e)
				s = s[n:]
			}
			if problems := NewView(replayed, view.Settings).Check(); len(problems) > 0 || encoded(replayed) != encoded(view.tree) {
				t.Fatalf("cache %v, step %d: the log gives another state, or: %v", cache, i, problems)
			}
		}
		if commits < 50 {
			t.Errorf("cache %v: only %d commits succeeded", cache, commits)
		}
	}
}

func sample(version int) string {
	text, _ := os.ReadFile(fmt.Sprint("testdata/version", version))
	rows, _ := hex.DecodeString(string(text))
	return string(rows)
}

func TestRowsOfVersion1AreUnderstood(t *testing.T) {
	tree := &kv.Tree{}
	tree.Load(sample(1))
	view, blocks := NewView(tree, Settings{Cache: true}), uint64(0)
	for _, attr := range view.Files() {
		blocks += attr.Blocks
	}
	if problems := view.Check(); len(problems) > 0 || blocks == 0 || blocks != view.used || view.Format() != files.FirstFormat {
		t.Fatal(blocks, problems)
	}
	tree.Apply(kv.Entry{Key: view.rows(extents, "", 1)[0].Key, Deleted: true})
	if len(view.Check()) == 0 {
		t.Error("Check misses a lost extent")
	}
}

// linkedFile returns the path of a file that has several names and extended attributes, or "".
func linkedFile(v *View) string {
	for path, attr := range v.Files() {
		if attr.ExtraLinks > 0 && attr.HasXattrs {
			return path
		}
	}
	return ""
}

func TestRowsOfVersion2AreUnderstood(t *testing.T) {
	tree := &kv.Tree{}
	tree.Load(sample(2))
	view := NewView(tree, Settings{})
	if problems := view.Check(); len(problems) > 0 || linkedFile(view) == "" || view.Format() != files.LinksFormat {
		t.Fatal(problems)
	}
	for _, table := range []string{entries, xattrs, locksBySession} {
		damaged := tree.Copy()
		damaged.Apply(kv.Entry{Key: view.rows(table, "", 1)[0].Key, Deleted: true})
		if len(NewView(damaged, Settings{}).Check()) == 0 {
			t.Errorf("Check misses a lost row of the table %s", table)
		}
	}
}

func TestAnIndexKeepsItsFormatUnlessTheNextIsAllowed(t *testing.T) {
	d := newDriver(&kv.Tree{}, false)
	d.AllowedFormat = files.FirstFormat
	for range 2000 {
		d.step(t)
	}
	for key, value := range d.tree.From(inodes, "") {
		if in := inodeOf(key, value); in.extraLinks > 0 || in.xattrBytes > 0 || in.is(syscall.S_IFIFO) || d.Features() != 0 || d.Format() != files.FirstFormat {
			t.Fatalf("an index of format %d has %+v", d.Format(), in)
		}
	}
}

func FuzzRows(f *testing.F) {
	f.Add(sample(1), true)
	f.Add(sample(2), false)
	f.Add(sample(3), false)
	f.Fuzz(func(t *testing.T, rows string, cache bool) {
		tree := &kv.Tree{}
		tree.Load(rows)
		d := newDriver(tree, cache)
		d.clock = min(d.clock, 1<<40)
		d.Check()
		for range d.Files() {
		}
		d.DirectoryQuotas()
		for range 50 {
			d.LabelSome(2)
			d.Change(d.request(0), 1)
			d.sessions[0] = d.Change(&filespb.Request{Op: &filespb.Request_OpenSession{OpenSession: &filespb.OpenNodeSession{}}}, 1).Session
		}
	})
}

func TestACacheEvictsOnlyDeepDirectoriesThatHaveLongBeenEmpty(t *testing.T) {
	s := newDriver(&kv.Tree{}, true)
	session := s.Change(&filespb.Request{Op: &filespb.Request_OpenSession{OpenSession: &filespb.OpenNodeSession{}}}, 1).Session
	mkdir := func(dir uint64, name string, now int64) uint64 {
		create := &filespb.Create{Dir: dir, Name: []byte(name), Mode: syscall.S_IFDIR}
		return s.Change(&filespb.Request{Session: session, Op: &filespb.Request_Create{Create: create}}, now).Attr.Inode
	}
	top := mkdir(files.RootInode, "engine", 1)
	model := mkdir(top, "model", 1)
	mkdir(top, "shallow", 1)
	mkdir(model, "old", 1)
	mkdir(mkdir(model, "not empty", 1), "new", 9)
	filled := mkdir(model, "filled meanwhile", 1)
	list, _ := s.EmptyDirectories("", 5)
	mkdir(filled, "new", 9)
	s.EvictDirectories(list, 10)
	if _, old, _ := s.child(files.Inode(model), "old"); old.number != 0 || s.names != 7 || len(s.Check()) > 0 {
		t.Fatalf("%d names are left after %v: %v", s.names, list, s.Check())
	}
}

// BenchmarkTenMillionNames reports the memory of an index, and the time to load its checkpoint.
func BenchmarkTenMillionNames(b *testing.B) {
	const count = 10_000_000
	s := NewState(NewView(&kv.Tree{}, Settings{Bytes: 1 << 50}))
	session := s.Change(&filespb.Request{Op: &filespb.Request_OpenSession{OpenSession: &filespb.OpenNodeSession{}}}, 1).Session
	do := func(r *filespb.Request) *filespb.Reply {
		r.Session = session
		return s.Change(r, 1.8e18+int64(s.clock)*1e5)
	}
	var dir, address uint64
	for i := range count {
		if i%1000 == 0 {
			dir = do(&filespb.Request{Op: &filespb.Request_Create{Create: &filespb.Create{Dir: 1, Name: fmt.Append(nil, i), Mode: syscall.S_IFDIR}}}).Attr.Inode
			do(&filespb.Request{Op: &filespb.Request_Heartbeat{Heartbeat: &filespb.NodeHeartbeat{Seen: uint64(s.clock), Volumes: []uint64{1}}}})
			s.Take()
		}
		if address%grantBlocks == 0 {
			do(&filespb.Request{Op: &filespb.Request_Grant{Grant: &filespb.Grant{Volume: 1}}})
		}
		file := do(&filespb.Request{Op: &filespb.Request_Create{Create: &filespb.Create{Dir: dir, Name: fmt.Appendf(nil, "sample-%08d.jpg", i), Mode: syscall.S_IFREG | 0o644, Uid: 1000, Gid: 1000}}})
		do(&filespb.Request{Op: &filespb.Request_Commit{Commit: &filespb.Commit{Inode: file.Attr.Inode, Size: 32 * files.BlockSize,
			Extents: []*filespb.Extent{{Count: 32, Volume: 1, Address: address}}, Positions: []*filespb.VolumePosition{{Volume: 1}}}}})
		address += 32
	}
	var memory runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&memory)
	checkpoint := encoded(s.tree)
	for b.Loop() {
		new(kv.Tree).Load(checkpoint)
	}
	b.ReportMetric(float64(memory.HeapAlloc>>20), "MiB-live")
	b.ReportMetric(float64(len(checkpoint)>>20), "MiB-stored")
}

func TestACacheListsAClosedFileByTheTimeOfItsCloseAndNotOfItsLastWrite(t *testing.T) {
	const closedAt = int64(100 * releaseDelay)
	for _, written := range []int64{2, closedAt, 2 * closedAt} {
		s := newDriver(&kv.Tree{}, true).State
		session := s.Change(&filespb.Request{Op: &filespb.Request_OpenSession{OpenSession: &filespb.OpenNodeSession{}}}, 1).Session
		create := &filespb.Create{Dir: files.RootInode, Name: []byte("f"), Mode: syscall.S_IFREG}
		file := s.Change(&filespb.Request{Session: session, Op: &filespb.Request_Create{Create: create}}, 1).Attr.Inode
		commit := &filespb.Commit{Inode: file, Ctime: &written, Stage: filespb.Commit_CLOSED}
		s.Change(&filespb.Request{Session: session, Op: &filespb.Request_Commit{Commit: commit}}, closedAt)

		in, _ := s.inode(files.Inode(file))
		atOnce, later := in.listedFor(0, closedAt+1), in.listedFor(0, closedAt+int64(releaseDelay))
		if in.ctime != written || !atOnce || later {
			t.Errorf("written at %d: the change time is %d; listed at once: %t, and later: %t", written, in.ctime, atOnce, later)
		}
	}
}
