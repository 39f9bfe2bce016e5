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

	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/kv"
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
	switch grant := d.grants[node]; d.r.IntN(12) {
	case 0, 1:
		r.Op = &filespb.Request_Create{Create: &filespb.Create{Dir: d.some(inodes), Name: name(), Target: name(),
			Mode: []uint32{syscall.S_IFREG, syscall.S_IFREG, syscall.S_IFDIR, syscall.S_IFLNK}[d.r.IntN(4)]}}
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
			Extents: []*filespb.Extent{e}, Positions: []*filespb.VolumePosition{{Volume: e.Volume, Seq: uint64(d.clock)}}, Stage: filespb.Commit_Stage(d.r.IntN(3))}}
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
		d.sessions[node] = d.Change(&filespb.Request{Op: &filespb.Request_OpenSession{OpenSession: &filespb.OpenNodeSession{}}}, 1).Session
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
		h := &Holders{Clock: d.clock - min(d.clock, 9), Snapshots: []Snapshot{{ID: uint64(d.clock / 500), Clock: d.clock / 500 * 500}}}
		d.SortGarbage(h, "")
		d.SortHeld(h, "")
	}
	return r.GetCommit() != nil && reply.Attr != nil
}

func newDriver(tree *kv.Tree, cache bool) *driver {
	return &driver{State: NewState(NewView(tree, Settings{Bytes: 30 * files.BlockSize, Cache: cache})), r: rand.New(rand.NewPCG(1, 2))}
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

func sample(t testing.TB) string {
	if *rewrite {
		d := newDriver(&kv.Tree{}, true)
		for n := 0; n < 300 || n < 5000 && (d.used == 0 || !d.HasHeld()); n++ {
			d.step(t)
		}
		_, view := d.Take()
		os.WriteFile("testdata/version1", fmt.Appendf(nil, "%x", encoded(view.tree)), 0o644)
	}
	text, _ := os.ReadFile("testdata/version1")
	rows, _ := hex.DecodeString(string(text))
	return string(rows)
}

func TestRowsOfVersion1AreUnderstood(t *testing.T) {
	tree := &kv.Tree{}
	tree.Load(sample(t))
	view, blocks := NewView(tree, Settings{Cache: true}), uint64(0)
	for _, attr := range view.Files() {
		blocks += attr.Blocks
	}
	if problems := view.Check(); len(problems) > 0 || blocks == 0 || blocks != view.used {
		t.Fatal(blocks, problems)
	}
	tree.Apply(kv.Entry{Key: view.rows(extents, "", 1)[0].Key, Deleted: true})
	if len(view.Check()) == 0 {
		t.Error("Check misses a lost extent")
	}
}

func FuzzRows(f *testing.F) {
	f.Add(sample(f), true)
	f.Fuzz(func(t *testing.T, rows string, cache bool) {
		tree := &kv.Tree{}
		tree.Load(rows)
		d := newDriver(tree, cache)
		d.clock = min(d.clock, 1<<40)
		d.Check()
		for range d.Files() {
		}
		for range 50 {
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
