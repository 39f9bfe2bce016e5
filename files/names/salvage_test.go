package names

import (
	"slices"
	"strconv"
	"syscall"
	"testing"

	"google.golang.org/protobuf/proto"

	"strake/files"
	"strake/files/kv"
	"strake/proto/filespb"
)

// twoLevels returns a state with the files /d/0 to /d/2 of two extents each, and the batches that made it.
func twoLevels(t *testing.T) (s *State, batches [][]byte, clocks []files.Clock) {
	s = NewState(NewView(&kv.Tree{}, Settings{Bytes: 1 << 30}))
	var session uint64
	do := func(r *filespb.Request) *filespb.Reply {
		r.Session = session
		reply := s.Change(r, 1)
		if reply.Errno != 0 {
			t.Fatalf("%v: errno %d", r, reply.Errno)
		}
		batch, _ := s.Take()
		batches, clocks = append(batches, batch), append(clocks, s.clock)
		return reply
	}
	create := func(dir uint64, name string, mode uint32) uint64 {
		return do(&filespb.Request{Op: &filespb.Request_Create{Create: &filespb.Create{Dir: dir, Name: []byte(name), Mode: mode}}}).Attr.Inode
	}
	session = do(&filespb.Request{Op: &filespb.Request_OpenSession{OpenSession: &filespb.OpenNodeSession{}}}).Session
	volume := do(&filespb.Request{Op: &filespb.Request_Grant{Grant: &filespb.Grant{}}}).Ranges[0].Volume
	dir, address := create(files.RootInode, "d", syscall.S_IFDIR), uint64(0)
	for name := range 3 {
		inode := create(dir, strconv.Itoa(name), syscall.S_IFREG)
		for _, block := range []uint64{0, 1, 0} { // the last commit overwrites the first
			address++
			do(&filespb.Request{Op: &filespb.Request_Commit{Commit: &filespb.Commit{Inode: inode, Keep: 2, Size: 2 * files.BlockSize,
				Extents: []*filespb.Extent{{Block: block, Count: 1, Volume: volume, Address: address}}, Positions: []*filespb.VolumePosition{{Volume: volume}}}}})
		}
	}
	do(&filespb.Request{Op: &filespb.Request_CloseSession{CloseSession: &filespb.CloseNodeSession{}}})
	return s, batches, clocks
}

// wholeFiles returns how many files of a salvage have the right extents. Any other must fail to read.
func wholeFiles(t *testing.T, what string, got *Salvaged, want *View) (whole int) {
	t.Helper()
	for path, attr := range got.Files() {
		file := files.Inode(attr.Inode)
		extents := got.Extents(file).Extents
		switch {
		case slices.EqualFunc(extents, want.Extents(file).Extents, func(a, b *filespb.Extent) bool { return proto.Equal(a, b) }):
			whole++
		case !got.Damaged[file] || len(extents) != 1 || extents[0].Volume != 0:
			t.Errorf("without %s, %s would read as other bytes: %v", what, path, extents)
		}
	}
	return whole
}

func TestALostRowCostsOneFileAtMost(t *testing.T) {
	s, _, _ := twoLevels(t)
	for _, row := range s.rows("", "", all) {
		tree := s.tree.Copy()
		tree.Apply(kv.Entry{Key: row.Key, Deleted: true})
		least := 3 // a file or a directory that has lost its name is in lost+found
		if row.Key[:1] == extents || row.Key[:1] == inodes && inodeOf(row.Key, row.Value).blocks > 0 {
			least = 2
		}
		what := strconv.Quote(row.Key)
		if whole := wholeFiles(t, what, Salvage(tree, s.Settings, nil, 0, 0), &s.View); whole < least {
			t.Errorf("without %s, %d files are left", what, whole)
		}
	}
}

func TestALostBatchCostsOneFileAtMost(t *testing.T) {
	s, batches, clocks := twoLevels(t)
	for lost := 1; lost < len(batches)-1; lost++ {
		tree := &kv.Tree{}
		for i, batch := range batches {
			for rest := string(batch); i != lost && rest != ""; {
				e, n := kv.Next(rest)
				tree.Apply(e)
				rest = rest[n:]
			}
		}
		what := "batch " + strconv.Itoa(lost)
		got := Salvage(tree, s.Settings, []files.Gap{{After: clocks[lost-1], Before: clocks[lost+1]}}, 0, 0)
		if whole := wholeFiles(t, what, got, &s.View); whole < 2 {
			t.Errorf("without %s, %d files are left", what, whole)
		}
	}
}
