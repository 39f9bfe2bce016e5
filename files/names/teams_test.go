package names

import (
	"fmt"
	"math/rand/v2"
	"os"
	"syscall"
	"testing"

	"google.golang.org/protobuf/proto"

	"strake/files"
	"strake/files/acl"
	"strake/files/kv"
	"strake/files/quota"
	"strake/proto/filespb"
)

func sharedWith(uid uint32) []byte {
	return []byte(acl.New(acl.Entry{Tag: acl.Owner, Rights: 7}, acl.Entry{Tag: acl.NamedUser, ID: uid, Rights: 7},
		acl.Entry{Tag: acl.OwningGroup}, acl.Entry{Tag: acl.Mask, Rights: 7}, acl.Entry{Tag: acl.Others}))
}

// tree makes requests in one session.
type tree struct {
	*driver
	session uint64
}

func newTree(seed uint64) *tree {
	d := newDriver(&kv.Tree{}, false)
	d.r, d.Bytes = rand.New(rand.NewPCG(seed, 0)), 1<<40
	return &tree{d, d.Change(&filespb.Request{Op: &filespb.Request_OpenSession{OpenSession: &filespb.OpenNodeSession{}}}, 1).Session}
}

func (t *tree) send(r *filespb.Request) *filespb.Reply {
	r.Session, r.ChecksQuotas = t.session, true
	return t.Change(r, 1)
}

func (t *tree) make(dir uint64, name string, mode uint32) *filespb.Reply {
	return t.send(&filespb.Request{Op: &filespb.Request_Create{Create: &filespb.Create{Dir: dir, Name: []byte(name), Mode: mode}}})
}

func (t *tree) mkdir(dir uint64, name string) uint64 {
	return t.make(dir, name, syscall.S_IFDIR|0o777).Attr.GetInode()
}

func (t *tree) set(r *filespb.SetAttr) *filespb.Reply {
	return t.send(&filespb.Request{Op: &filespb.Request_SetAttr{SetAttr: r}})
}

func (t *tree) limit(r *filespb.SetDirectoryQuota) syscall.Errno {
	return syscall.Errno(t.send(&filespb.Request{Op: &filespb.Request_SetDirectoryQuota{SetDirectoryQuota: r}}).Errno)
}

func (t *tree) mv(dir uint64, name string, toDir uint64, toName string) syscall.Errno {
	r := &filespb.Rename{Dir: dir, Name: []byte(name), ToDir: toDir, ToName: []byte(toName)}
	return syscall.Errno(t.send(&filespb.Request{Op: &filespb.Request_Rename{Rename: r}}).Errno)
}

func (t *tree) ln(inode, dir uint64, name string) syscall.Errno {
	return syscall.Errno(t.send(&filespb.Request{Op: &filespb.Request_Link{Link: &filespb.Link{Inode: inode, Dir: dir, Name: []byte(name)}}}).Errno)
}

func (t *tree) rm(dir uint64, name string, isDirectory bool) {
	t.send(&filespb.Request{Op: &filespb.Request_Remove{Remove: &filespb.Remove{Dir: dir, Name: []byte(name), Directory: isDirectory}}})
}

// failOver continues from the rows alone.
func (t *tree) failOver() {
	_, view := t.Take()
	t.State = NewState(NewView(view.tree, view.Settings))
}

func (t *tree) namesCounted(dir uint64) uint64 {
	in, _ := t.inode(files.Inode(dir))
	return t.Books.Balance(quota.ProjectAccount(in.project)).Names
}

// someBelow returns a random directory of a tree, and a name that it may have.
func (t *tree) someBelow(dir uint64) (_ uint64, name string, found inode) {
	for {
		name = fmt.Sprint(t.r.IntN(4))
		_, found, _ = t.child(files.Inode(dir), name)
		if !found.is(syscall.S_IFDIR) || t.r.IntN(4) == 0 {
			return dir, name, found
		}
		dir = uint64(found.number)
	}
}

func (t *tree) changeBelow(top uint64) {
	dir, name, found := t.someBelow(top)
	toDir, toName, _ := t.someBelow(top)
	switch n := t.r.IntN(10); {
	case found.number == 0:
		t.make(dir, name, []uint32{syscall.S_IFDIR, syscall.S_IFIFO}[n%2])
	case n < 6:
		t.mv(dir, name, toDir, toName)
	case n < 8:
		t.ln(uint64(found.number), toDir, toName)
	default:
		t.rm(dir, name, found.is(syscall.S_IFDIR))
	}
}

func TestAQuotaCountsATreeThatChangesAndFailsOverWhileItIsWalked(t *testing.T) {
	for seed := range uint64(60) {
		s := newTree(seed)
		team := s.mkdir(files.RootInode, "team")
		for range 3 {
			for range 200 {
				s.changeBelow(team)
			}
			s.limit(&filespb.SetDirectoryQuota{Inode: team})
			for s.LabelSome(1 + s.r.IntN(3)) {
				for range 3 {
					s.changeBelow(team)
				}
				if dir, name, found := s.someBelow(team); found.number != 0 && s.mv(dir, name, files.RootInode, "out") != syscall.EXDEV {
					t.Fatalf("seed %d: a name has left the directory during the walk", seed)
				}
				s.failOver()
			}
			if got, want := s.namesCounted(team), s.UsageBelow(files.Inode(team), 0).Total.Names; got != want || len(s.Check()) > 0 {
				t.Fatalf("seed %d: the quota counts %d of %d names: %v", seed, got, want, s.Check())
			}
			s.limit(&filespb.SetDirectoryQuota{Inode: team, Remove: true})
		}
	}
}

func TestTheBorderOfAQuota(t *testing.T) {
	s := newTree(1)
	projects := s.mkdir(files.RootInode, "projects")
	vision, speech := s.mkdir(projects, "vision"), s.mkdir(projects, "speech")
	inner := s.mkdir(vision, "inner")
	inside, outside := s.make(inner, "inside", syscall.S_IFIFO).Attr.Inode, s.make(projects, "outside", syscall.S_IFIFO).Attr.Inode
	s.limit(&filespb.SetDirectoryQuota{Inode: vision, Names: new(uint64(3))})
	s.limit(&filespb.SetDirectoryQuota{Inode: speech})
	for s.LabelSome(10) {
	}
	for _, c := range []struct {
		what      string
		got, want syscall.Errno
	}{
		{"a quota inside another", s.limit(&filespb.SetDirectoryQuota{Inode: inner}), syscall.EXDEV},
		{"a quota above another", s.limit(&filespb.SetDirectoryQuota{Inode: projects}), syscall.EXDEV},
		{"a quota on the top", s.limit(&filespb.SetDirectoryQuota{Inode: files.RootInode}), syscall.EPERM},
		{"a quota on a file", s.limit(&filespb.SetDirectoryQuota{Inode: outside}), syscall.ENOTDIR},
		{"removing the quota above", s.limit(&filespb.SetDirectoryQuota{Inode: inner, Remove: true}), syscall.ENODATA},
		{"a rename in", s.mv(projects, "outside", vision, "x"), syscall.EXDEV},
		{"a rename out", s.mv(inner, "inside", projects, "x"), syscall.EXDEV},
		{"a rename between two", s.mv(vision, "inner", speech, "x"), syscall.EXDEV},
		{"one quota into another", s.mv(projects, "speech", vision, "x"), syscall.EXDEV},
		{"a link in", s.ln(outside, vision, "x"), syscall.EXDEV},
		{"a link out", s.ln(inside, projects, "x"), syscall.EXDEV},
		{"a link within", s.ln(inside, vision, "third"), 0},
		{"a link beyond the limit", s.ln(inside, vision, "fourth"), syscall.EDQUOT},
		{"a name beyond the limit", syscall.Errno(s.make(inner, "fourth", syscall.S_IFDIR).Errno), syscall.EDQUOT},
		{"a rename at the limit", s.mv(vision, "third", inner, "third"), 0},
		{"a rename of the directory itself", s.mv(projects, "vision", files.RootInode, "sight"), 0},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %v, want %v", c.what, c.got, c.want)
		}
	}
	s.rm(projects, "speech", true)
	if list := s.DirectoryQuotas(); len(list) != 1 || string(list[0].Path) != "/sight" {
		t.Errorf("the quotas are %v", list)
	}
	s.limit(&filespb.SetDirectoryQuota{Inode: vision, Remove: true})
	s.limit(&filespb.SetDirectoryQuota{Inode: s.mkdir(projects, "new")})
	if errno := s.mv(inner, "inside", projects, "x"); errno != 0 || len(s.Check()) > 0 {
		t.Errorf("after the quota's removal: %v, %v", errno, s.Check())
	}
}

func TestEqualACLsShareOneRowWhichEndsWithItsLastInode(t *testing.T) {
	const count = 1000
	bytesPerFile := func(defaultACL []byte) int64 {
		s := newTree(1)
		dir := s.mkdir(files.RootInode, "team")
		s.set(&filespb.SetAttr{Inode: dir, DefaultAcl: defaultACL})
		before := s.tree.Bytes()
		for i := range uint32(count) {
			s.make(dir, fmt.Sprint(i), syscall.S_IFIFO|i%0o777)
		}
		grown := s.tree.Bytes() - before
		s.failOver()
		for i := range count {
			s.rm(dir, fmt.Sprint(i), false)
		}
		s.rm(files.RootInode, "team", true)
		if s.Features() != 0 || len(s.Check()) > 0 {
			t.Errorf("an empty index has %v: %v", s.Features(), s.Check())
		}
		return grown / count
	}
	if with, without := bytesPerFile(sharedWith(1)), bytesPerFile(nil); with > without+8 {
		t.Errorf("a file takes %d bytes with an ACL, and %d without", with, without)
	}
}

func TestAnACLCountsForItsOwnersQuota(t *testing.T) {
	s := newTree(1)
	file := s.make(files.RootInode, "file", syscall.S_IFIFO).Attr.Inode
	s.Books.SetQuotas([]*filespb.Quota{{Account: &filespb.Account{Kind: filespb.Account_USER}, Bytes: new(uint64(len(sharedWith(1)) - 1))}})
	if reply := s.set(&filespb.SetAttr{Inode: file, AccessAcl: sharedWith(1)}); reply.Errno != uint32(syscall.EDQUOT) || s.Features() != 0 {
		t.Errorf("the reply is %v, and the index has %v", reply, s.Features())
	}
}

func TestASalvagedFileThatHasLostItsACLIsClosedToOthers(t *testing.T) {
	s := newTree(1)
	file := s.make(files.RootInode, "file", syscall.S_IFIFO).Attr.Inode
	s.set(&filespb.SetAttr{Inode: file, AccessAcl: sharedWith(1), Mode: new(uint32(0o666))})
	s.tree.Apply(kv.Entry{Key: s.rows(acls, "", 1)[0].Key, Deleted: true})
	got := Salvage(s.tree, Settings{}, nil, 0, 0).Read(&filespb.Request{Op: &filespb.Request_GetAttr{GetAttr: &filespb.GetAttr{Inode: file}}})
	if got.Attr.Mode != syscall.S_IFIFO|0o600 {
		t.Errorf("its mode is %o", got.Attr.Mode)
	}
}

func TestAPageOfLargeACLsFitsIntoAReply(t *testing.T) {
	s, entries := newTree(1), []acl.Entry{{Tag: acl.Owner}}
	for id := range uint32(acl.MaxEntries - 4) {
		entries = append(entries, acl.Entry{Tag: acl.NamedUser, ID: id})
	}
	large := acl.New(append(entries, acl.Entry{Tag: acl.OwningGroup}, acl.Entry{Tag: acl.Mask}, acl.Entry{Tag: acl.Others})...)
	s.set(&filespb.SetAttr{Inode: files.RootInode, DefaultAcl: []byte(large)})
	for i := range files.PageEntries {
		s.mkdir(files.RootInode, fmt.Sprint(i))
	}
	for _, attributes := range []bool{false, true} {
		r := &filespb.Request{Op: &filespb.Request_List{List: &filespb.List{Dir: files.RootInode, Attributes: attributes}}}
		reply := s.Read(r)
		s.AddListing(r, reply)
		if size := proto.Size(reply); size > 2<<20 || !reply.More {
			t.Errorf("a page has %d bytes in %d entries", size, len(reply.Entries))
		}
	}
}

func TestRowsOfVersion3AreUnderstood(t *testing.T) {
	if *rewrite {
		s := newTree(1)
		team := s.mkdir(files.RootInode, "team")
		s.set(&filespb.SetAttr{Inode: team, DefaultAcl: sharedWith(1001)})
		s.make(s.mkdir(team, "data"), "file", syscall.S_IFREG|0o660)
		s.limit(&filespb.SetDirectoryQuota{Inode: team, Bytes: new(uint64(1 << 30)), Names: new(uint64(1000))})
		s.LabelSome(1)
		_, view := s.Take()
		os.WriteFile("testdata/version3", fmt.Appendf(nil, "%x", encoded(view.tree)), 0o644)
	}
	rows := &kv.Tree{}
	rows.Load(sample(3))
	s := NewState(NewView(rows, Settings{}))
	for s.LabelSome(1) {
	}
	var found string
	for path, a := range s.Files() {
		found = fmt.Sprintf("%s %q", path, acl.ACL(a.AccessAcl).WithMode(a.Mode))
	}
	if want := `/team/data/file "user::rw-\nuser:1001:rwx\ngroup::---\nmask::rw-\nother::---\n"`; found != want || s.Format() != files.ACLFormat {
		t.Errorf("format %d has %s, want %s", s.Format(), found, want)
	}
	b := s.Books.Balance(quota.AccountOf(s.DirectoryQuotas()[0].Balance.Account))
	if b.Names != 2 || b.LimitBytes != 1<<30 || b.LimitNames != 1000 || len(s.Check()) > 0 {
		t.Errorf("the quota is %v: %v", b, s.Check())
	}
	damaged := s.tree.Copy()
	damaged.Apply(kv.Entry{Key: s.rows(acls, "", 1)[0].Key, Deleted: true})
	if len(NewView(damaged, Settings{}).Check()) == 0 {
		t.Error("Check misses a lost ACL")
	}
}

func TestAFileInTwoQuotasCountsForTheSecondOnceTheFirstIsGone(t *testing.T) {
	s := newTree(1)
	first, second := s.mkdir(files.RootInode, "first"), s.mkdir(files.RootInode, "second")
	s.ln(s.make(first, "file", syscall.S_IFIFO).Attr.Inode, s.mkdir(second, "sub"), "file")
	for _, dir := range []uint64{first, second} {
		s.limit(&filespb.SetDirectoryQuota{Inode: dir, Names: new(uint64(9))})
		for s.LabelSome(10) {
		}
	}
	s.failOver()
	s.rm(first, "file", false)
	s.rm(files.RootInode, "first", true)
	for s.LabelSome(10) {
	}
	if list := s.DirectoryQuotas(); s.namesCounted(second) != 2 || len(list) != 1 || list[0].Balance.LimitNames != 9 || len(s.Check()) > 0 {
		t.Errorf("%v counts %d names: %v", list, s.namesCounted(second), s.Check())
	}
}
