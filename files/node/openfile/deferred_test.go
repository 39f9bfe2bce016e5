package openfile_test

import (
	"syscall"
	"testing"

	"strake/files"
	"strake/files/filestest"
	"strake/files/node"
	"strake/files/node/attrs"
	"strake/proto/filespb"
)

// setOn changes the attributes of an open file through a node.
func setOn(t *testing.T, fs *node.FS, h *node.Handle, r *filespb.SetAttr) {
	t.Helper()
	a, _ := h.Attr()
	r.Inode = uint64(a.Inode)
	_, err := fs.SetAttr(t.Context(), r)
	must(t, err)
}

func statName(t *testing.T, fs *node.FS, name string) node.Attr {
	t.Helper()
	a, err := fs.Lookup(t.Context(), files.RootInode, name)
	must(t, err)
	a.Mode &= attrs.PermissionBits
	return a
}

func TestTheAttributesOfANewFileRideOnItsCommit(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		fs, other := openNode(t, cell), openNode(t, cell)
		h := create(t, fs, "f", "content")
		before := fs.OwnChanges()
		setOn(t, fs, h, &filespb.SetAttr{Atime: new(int64(1)), Mtime: new(int64(2))})
		setOn(t, fs, h, &filespb.SetAttr{Uid: new(uint32(3)), Gid: new(uint32(4))})
		setOn(t, fs, h, &filespb.SetAttr{Mode: new(uint32(0o755))})
		if calls := fs.OwnChanges() - before; calls != 0 {
			t.Errorf("setting them took %d durable changes", calls)
		}
		check := func(who string, fs *node.FS) {
			if a := statName(t, fs, "f"); a.Atime != 1 || a.Mtime != 2 || a.UID != 3 || a.GID != 4 || a.Mode != 0o755 {
				t.Errorf("%s sees %+v", who, a)
			}
		}
		check("before the close, the writer", fs)
		must(t, h.Close(t.Context()))
		check("the writer", fs)
		check("another node", other)
	})
}

func TestAChangeThatTakesARightAwayIsDurableAtOnce(t *testing.T) {
	for name, c := range map[string]struct {
		first, second *filespb.SetAttr
		want          node.Attr
	}{
		"fewer bits":              {&filespb.SetAttr{Mode: new(uint32(0o666))}, &filespb.SetAttr{Mode: new(uint32(0o644))}, node.Attr{Mode: 0o644}},
		"from a user":             {&filespb.SetAttr{Uid: new(uint32(5))}, &filespb.SetAttr{Uid: new(uint32(6))}, node.Attr{Mode: 0o644, UID: 6}},
		"from a group with more":  {&filespb.SetAttr{Mode: new(uint32(0o664))}, &filespb.SetAttr{Gid: new(uint32(7))}, node.Attr{Mode: 0o664, GID: 7}},
		"set-user-ID, never root": {&filespb.SetAttr{Uid: new(uint32(5))}, &filespb.SetAttr{Mode: new(uint32(0o4755))}, node.Attr{Mode: 0o4755, UID: 5}},
	} {
		t.Run(name, func(t *testing.T) {
			inCell(t, func(t *testing.T, cell *filestest.Cell) {
				fs, other := openNode(t, cell), openNode(t, cell)
				h := create(t, fs, "f", "content")
				setOn(t, fs, h, c.first)
				setOn(t, fs, h, c.second)
				check := func(when string) {
					if a := statName(t, other, "f"); a.Mode != c.want.Mode || a.UID != c.want.UID || a.GID != c.want.GID {
						t.Errorf("%s the close, another node sees %+v", when, a)
					}
				}
				check("before")
				must(t, h.Close(t.Context()))
				check("after")
			})
		})
	}
}

func TestADeferredModeDoesNotUndoALaterOneFromAnotherNode(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		fs, other := openNode(t, cell), openNode(t, cell)
		h := create(t, fs, "f", "content")
		setOn(t, fs, h, &filespb.SetAttr{Mode: new(uint32(0o666)), Uid: new(uint32(3))})
		setOn(t, other, h, &filespb.SetAttr{Mode: new(uint32(0o600))})
		early := statName(t, fs, "f")
		must(t, h.Close(t.Context()))
		if a := statName(t, other, "f"); a.Mode != 0o600 || a.UID != 3 || early.Mode != 0o600 {
			t.Errorf("the writer saw %+v, and the file became %+v", early, a)
		}
	})
}

// The kernel releases a file some time after its close has returned.
func TestNothingIsDeferredOnceADescriptorIsClosed(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		fs, other := openNode(t, cell), openNode(t, cell)
		h, err := fs.CreateFile(t.Context(), files.RootInode, "empty", syscall.S_IRUSR, node.Creator{})
		must(t, err)
		must(t, h.Flush(t.Context()))
		setOn(t, fs, h, &filespb.SetAttr{Mode: new(uint32(0o644))})
		if a := statName(t, other, "empty"); a.Mode != 0o644 {
			t.Errorf("another node sees %+v", a)
		}
		must(t, h.Close(t.Context()))
	})
}
