package filesystems

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"strake/client"
	"strake/client/filesys"
	"strake/e2e/inprocess"
	"strake/files/node"
	"strake/files/paths"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/proto/filespb"
)

func fails(t testing.TB, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

func TestNodesTakeTurnsToChangeAFileAtRandom(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{}, func(w *world) {
		r, nodes, model := rand.New(rand.NewPCG(1, 1)), []*peer{w.node(), w.node()}, []byte{}
		resize := func(n int) { model = append(model[:min(n, len(model))], make([]byte, max(0, n-len(model)))...) }
		for turn := range 12 {
			writer, reader := nodes[turn%2], nodes[1-turn%2]
			writer.lossy.Store(turn%3 == 0)
			h := writer.open("f", os.O_RDWR|os.O_CREATE)
			for step := range 40 {
				off, data := r.IntN(1<<r.IntN(22)), pattern(uint64(turn*100+step), 1+r.IntN(1<<r.IntN(21)))
				switch r.IntN(10) {
				case 0:
					must(w.t, h.Truncate(w.ctx, uint64(off)))
					resize(off)
				case 1:
					must(w.t, h.Sync(w.ctx))
					reader.sees("f", model)
				case 2:
					writer.holds(h, model)
				case 3, 4:
					_, err := h.Append(w.ctx, data)
					must(w.t, err)
					model = append(model, data...)
				default:
					writer.write(h, data, off)
					resize(max(len(model), off+len(data)))
					copy(model[off:], data)
				}
			}
			must(w.t, h.Close(w.ctx))
			reader.sees("f", model)
		}
		w.check()
	})
}

func TestANodeThatDoesNotShareItsLocksIsAFilesOnlyWriter(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{}, func(w *world) {
		a, b := w.unsharedNode(), w.node()
		h := a.open("f", create)
		fails(w.t, b.trySave("f", nil), syscall.EBUSY)
		fails(w.t, w.unsharedNode().trySave("f", nil), syscall.EBUSY)
		_, err := b.Walker.Open(w.ctx, "f", create|os.O_EXCL, 0o644)
		fails(w.t, err, syscall.EEXIST)
		a.write(h, []byte("a log"), 0)
		time.Sleep(7 * time.Second)
		b.sees("f", []byte("a log"))
		must(w.t, h.Close(w.ctx))
		b.save("f", []byte("b"))
		a.sees("f", []byte("b"))
	})
}

func TestDirectoriesCostNoCallsAndAreNeverStale(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{}, func(w *world) {
		a, b, ctx := w.node(), w.node(), w.ctx
		a.User.UID = 1000
		must(w.t, errors.Join(b.Mkdir(ctx, "x", 0o755), b.Mkdir(ctx, "x/y", 0o755), b.Mkdir(ctx, "x/y/z", 0o755)))
		stat := func(path string) error { _, err := a.Stat(ctx, path, true); return err }
		for _, c := range []struct {
			path   string
			change func() error
			want   error
		}{
			{"x/y/z", func() error { return b.Remove(ctx, "x/y/z") }, syscall.ENOENT},
			{"x/y", func() error { return b.Rename(ctx, "x", "renamed") }, syscall.ENOENT},
			{"renamed/y", func() error {
				_, err := b.FS.SetAttr(ctx, &filespb.SetAttr{Inode: 1, Mode: new(uint32(0o700))})
				return err
			}, syscall.EACCES},
		} {
			time.Sleep(2 * time.Second)
			must(w.t, stat(c.path))
			before := a.calls.Load()
			if fails(w.t, stat(c.path+"/none"), syscall.ENOENT); a.calls.Load() > before+1 {
				w.t.Errorf("a lookup below %s took %d calls", c.path, a.calls.Load()-before)
			}
			must(w.t, c.change())
			fails(w.t, stat(c.path), c.want)
		}
	})
}

func TestATimeThatWasSetOutlastsTheClose(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{}, func(w *world) {
		a := w.node()
		h := a.open("f", create)
		a.write(h, []byte("data"), 0)
		attr, _ := h.Attr()
		_, err := a.FS.SetAttr(w.ctx, &filespb.SetAttr{Inode: uint64(attr.Inode), Mtime: new(int64(-5))})
		must(w.t, errors.Join(err, h.Close(w.ctx)))
		if attr, err = w.node().Stat(w.ctx, "f", true); err != nil || attr.Mtime != -5 || attr.Size != 4 {
			w.t.Fatalf("%+v, %v", attr, err)
		}
	})
}

func TestARemovedFileStaysReadableWhereItIsOpenAndThenFreesItsSpace(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{}, func(w *world) {
		a, b, data := w.node(), w.node(), pattern(1, 40*mib)
		a.save("keeps the volume", []byte("x"))
		a.save("f", data)
		reader, writer := b.open("f", os.O_RDONLY), a.open("f", os.O_RDWR)
		must(w.t, b.Remove(w.ctx, "f"))
		a.write(writer, data[:8*mib], len(data))
		must(w.t, writer.Sync(w.ctx))
		w.crashNameServer()
		time.Sleep(time.Minute)
		b.holds(reader, data)
		a.holds(writer, append(data, data[:8*mib]...))
		must(w.t, errors.Join(reader.Close(w.ctx), writer.Close(w.ctx)))
		w.stores(10 * mib)
		w.check()
	})
}

func TestASnapshotKeepsItsFilesUntilItIsRemovedAndClosed(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{}, func(w *world) {
		a := w.node()
		for i, name := range []string{"one", "two"} {
			a.save("f", pattern(uint64(i), 20*mib))
			a.save("both", pattern(9, mib))
			_, err := w.admin.CreateSnapshots(w.ctx, "fs@"+name)
			must(w.t, err)
		}
		must(w.t, errors.Join(a.Remove(w.ctx, "f"), a.Remove(w.ctx, "both")))
		a.close()
		one := w.node("one")
		fails(w.t, one.trySave("g", nil), syscall.EROFS)
		time.Sleep(time.Minute)
		must(w.t, w.admin.RemoveSnapshot(w.ctx, "fs@one"))
		w.crashNameServer() // its successor cannot read the removed snapshot
		time.Sleep(time.Minute)
		one.sees("f", pattern(0, 20*mib))
		one.close()
		w.stores(42 * mib)
		two := w.node("two")
		two.sees("f", pattern(1, 20*mib))
		two.sees("both", pattern(9, mib))
		two.close()
		must(w.t, w.admin.RemoveSnapshot(w.ctx, "fs@two"))
		w.stores(4 * mib)
		w.check()
	})
}

func TestAFullFileSystemRefusesWritesUntilFilesGo(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{Size: 8 * mib}, func(w *world) {
		a, b := w.node(), w.node()
		first, second := a.open("a", create), b.open("b", create)
		a.write(first, pattern(1, 5*mib), 0)
		b.write(second, pattern(2, 5*mib), 0)
		must(w.t, first.Close(w.ctx))
		must(w.t, second.Close(w.ctx)) // Both nodes have used the same room.
		a.sees("b", pattern(2, 5*mib))
		fails(w.t, b.trySave("b", pattern(2, 5*mib)), syscall.ENOSPC)
		third := a.open("a", create)
		a.write(third, pattern(3, 8*mib), 0)
		time.Sleep(time.Second)
		fails(w.t, b.trySave("b", []byte("x")), syscall.ENOSPC) // The other node's uncommitted blocks count.
		must(w.t, third.Close(w.ctx))
		must(w.t, a.Remove(w.ctx, "a"))
		b.save("b", pattern(2, 5*mib))
		_, err := w.admin.ResizeVolume(w.ctx, "fs", 16*mib, false)
		must(w.t, err)
		time.Sleep(time.Second)
		a.save("a", pattern(1, 10*mib))
		w.check()
	})
}

func TestPathsAndPermissions(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{}, func(w *world) {
		a, ctx := w.node(), w.ctx
		a.User = paths.User{UID: 1000, GID: 1000}
		other := paths.Walker{FS: a.FS, User: paths.User{UID: 1001, GID: 1001}}
		must(w.t, errors.Join(a.Mkdir(ctx, "d", 0o755), a.Mkdir(ctx, "d/e", 0o700)))
		a.save("d/e/\xff\n", []byte("odd"))
		for name, target := range map[string]string{"near": "d/../d/e", "far": "/etc", "loop": "loop"} {
			_, err := a.FS.Symlink(ctx, 1, name, target, node.Creator{})
			must(w.t, err)
		}
		a.sees("/near/./\xff\n", []byte("odd"))
		stat := func(by paths.Walker, path string) error { _, err := by.Stat(ctx, path, true); return err }
		for i, c := range []struct{ got, want error }{
			{stat(other, "d/e/x"), syscall.EACCES}, {other.Mkdir(ctx, "d/x", 0), syscall.EACCES}, {other.Rename(ctx, "d", "x"), syscall.EPERM},
			{stat(other, "far"), syscall.EXDEV}, {stat(other, ".."), syscall.EXDEV}, {stat(other, "loop"), syscall.ELOOP},
			{a.Remove(ctx, "d"), syscall.ENOTEMPTY}, {a.Rename(ctx, "d", "d/e/d"), syscall.EINVAL}, {a.Rename(ctx, "d/e/\xff\n", "d"), syscall.EISDIR},
			{a.Mkdir(ctx, strings.Repeat("x", 256), 0), syscall.ENAMETOOLONG}, {a.trySave("d", nil), syscall.EISDIR}, {stat(a.Walker, "d/e/\xff\n/x"), syscall.ENOTDIR},
		} {
			if c.got != c.want {
				w.t.Errorf("case %d: %v, want %v", i, c.got, c.want)
			}
		}
	})
}

func TestTheCellKeepsVolumeCommandsFromDamagingAFileSystem(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{}, func(w *world) {
		a, cell, ctx := w.node(), w.admin, w.ctx
		a.save("f", pattern(1, mib))
		_, err := cell.CreateSnapshots(ctx, "fs@s")
		must(w.t, err)
		data := fmt.Sprintf("fs-data.%d.1", w.info().ID)
		_, opened := cell.Open(ctx, "fs", client.OpenOptions{Write: true, Force: true})
		_, openedData := cell.Open(ctx, data, client.OpenOptions{Write: true, Force: true})
		_, cloned := cell.CloneVolume(ctx, "fs@s", "clone")
		_, _, rolledBack := cell.RollbackVolume(ctx, "fs@s", true)
		for _, err := range []error{opened, openedData, cloned, rolledBack, cell.RemoveVolume(ctx, "fs", true), cell.RemoveVolume(ctx, data, true)} {
			fails(w.t, err, client.ErrInvalidArgument)
		}
		if hint := errs.HintOf(rolledBack); !strings.Contains(hint, "copy the files") {
			w.t.Errorf("the refused rollback does not say how to go back: %q", hint)
		}
		if list, err := cell.Volumes(ctx, "", false); err != nil || len(list) != 1 || !list[0].FileSystem || list[0].Size != 1<<30 {
			w.t.Fatalf("%+v, %v", list, err)
		}
		fails(w.t, cell.RemoveFileSystem(ctx, "fs", client.RemoveFileSystemOptions{}), client.ErrBusy)
		a.close()
		_, err = cell.ResizeVolumeWith(ctx, data, client.ResizeOptions{Size: 4096, Shrink: true})
		fails(w.t, err, client.ErrInvalidArgument)
		w.check()
		if s, err := cell.Snapshot(ctx, "fs@s"); err != nil || s.Size != 1<<30 {
			w.t.Fatalf("%+v, %v", s, err)
		}
		must(w.t, cell.RemoveFileSystem(ctx, "fs", client.RemoveFileSystemOptions{}))
		_, err = cell.UndeleteVolume(ctx, "fs", 0)
		must(w.t, err)
		b := w.node()
		b.sees("f", pattern(1, mib))
		h := b.open("g", create)
		b.write(h, pattern(2, 8*mib), 0)
		must(w.t, cell.RemoveFileSystem(ctx, "fs", client.RemoveFileSystemOptions{Force: true, Now: true}))
		fails(w.t, h.Close(ctx), client.ErrNotFound)
		w.Eventually("all its segments are deleted", func() error {
			if s, err := cell.Status(ctx); err != nil || s.Segments > 0 {
				return fmt.Errorf("%d segments, %v", s.Segments, err)
			}
			return nil
		})
	})
}

func TestATenantsFileSystemCountsItsSizeAndIsItsOwn(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true, TLS: true}, client.FileSystemOptions{}, func(w *world) {
		_, err := w.admin.CreateTenant(w.ctx, "a", client.TenantChange{QuotaBytes: new(uint64(100 * mib)), QuotaVolumes: new(uint64(2))})
		must(w.t, err)
		owner, stranger := w.DialAs(w.PolicyOf(identity.Client, "ann", "a")), w.DialAs(w.PolicyOf(identity.Client, "bob", "b"))
		_, err = owner.CreateFileSystem(w.ctx, "runs", client.FileSystemOptions{Size: 101 * mib})
		fails(w.t, err, client.ErrNoSpace)
		_, err = owner.CreateFileSystem(w.ctx, "runs", client.FileSystemOptions{Size: 99 * mib})
		must(w.t, err)
		fs, err := filesys.Open(w.ctx, owner, "runs", filesys.Options{})
		must(w.t, err)
		defer fs.Close(w.ctx)
		f, err := fs.OpenFile(w.ctx, "f", create, 0o600)
		must(w.t, err)
		_, err = f.WriteAt(w.ctx, []byte("data"), 0)
		must(w.t, errors.Join(err, f.Close(w.ctx)))
		if names, err := fs.ReadDir(w.ctx, "/"); err != nil || len(names) != 1 {
			w.t.Fatal(names, err)
		}
		_, err = owner.CreateVolume(w.ctx, "v", client.VolumeOptions{Size: mib})
		must(w.t, err)
		_, err = filesys.Open(w.ctx, stranger, "a/runs", filesys.Options{})
		fails(w.t, err, client.ErrNotFound)
		fails(w.t, stranger.RemoveFileSystem(w.ctx, "a/runs", client.RemoveFileSystemOptions{Force: true}), client.ErrNotFound)
		if list, err := stranger.FileSystems(w.ctx, ""); err != nil || len(list) != 0 {
			w.t.Fatal(list, err)
		}
	})
}
