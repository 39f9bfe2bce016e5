package archive_test

import (
	"archive/tar"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path"
	"slices"
	"syscall"
	"testing"
	"time"

	"strake/client"
	"strake/client/archive"
	"strake/e2e/inprocess"
	"strake/files"
	"strake/files/node"
	"strake/files/paths"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/filespb"
)

// onNode runs f on a new node of a file system.
func (w *world) onNode(name string, f func(paths.Walker)) {
	w.Helper()
	n, err := layout.ParseVolumeName(name)
	w.must(err)
	fs, err := node.Open(w.Context(), node.Config{RT: task.Real, Log: slog.New(slog.DiscardHandler), Cell: w.cell.Internal().Files(), Name: n})
	w.must(err)
	defer fs.Close(w.Context())
	f(paths.Walker{FS: fs})
}

func (w *world) save(on paths.Walker, name string, data writes) {
	w.Helper()
	h, err := on.Open(w.Context(), name, os.O_WRONLY|os.O_CREATE, 0o640)
	w.must(err)
	for offset, p := range data {
		w.must(second(h.WriteAt(w.Context(), p, uint64(offset))))
	}
	w.must(h.Close(w.Context()))
}

// tree describes all names of a file system, with their content.
func (w *world) tree(name string) map[string]string {
	w.Helper()
	tree, ctx := map[string]string{}, w.Context()
	w.onNode(name, func(on paths.Walker) {
		for queue := []string{"/"}; len(queue) > 0; queue = queue[1:] {
			a, err := on.Stat(ctx, queue[0], false)
			w.must(err)
			content := make([]byte, a.Size)
			switch a.Mode & syscall.S_IFMT {
			case syscall.S_IFDIR:
				list, _, err := on.List(ctx, queue[0], "")
				w.must(err)
				for _, e := range list {
					queue = append(queue, path.Join(queue[0], e.Name))
				}
			case syscall.S_IFLNK:
				target, err := on.FS.Readlink(ctx, a.Inode)
				w.must(err)
				content = []byte(target)
			case syscall.S_IFREG:
				h, err := on.Open(ctx, queue[0], os.O_RDONLY, 0)
				w.must(err)
				w.must(cmp.Or(second(h.ReadAt(ctx, content, 0)), h.Close(ctx)))
			}
			xattrs, err := on.FS.Xattrs(ctx, a.Inode)
			w.must(err)
			for _, x := range xattrs {
				content = fmt.Appendf(content, "%q=%q", x.Name, x.Value)
			}
			content = fmt.Appendf(content, "%q%q", a.AccessACL, a.DefaultACL)
			tree[queue[0]] = fmt.Sprint(a.Mode, a.UID, a.GID, a.Blocks, a.Mtime, a.ExtraLinks, string(content))
		}
		quotas, err := on.FS.DirectoryQuotas(ctx)
		w.must(err)
		for _, q := range quotas {
			tree[string(q.Path)] += fmt.Sprint(" with a quota of ", q.Balance.LimitBytes, q.Balance.LimitNames)
		}
	})
	return tree
}

func (w *world) wantTree(name string, want map[string]string) {
	w.Helper()
	got := w.tree(name)
	for file := range want {
		if got[file] != want[file] {
			w.Errorf("%s%s is %.60q, want %.60q", name, file, got[file], want[file])
		}
	}
	if len(got) != len(want) {
		w.Fatalf("%s has %q", name, slices.Sorted(maps.Keys(got)))
	}
}

// runs makes the file system "runs" and its snapshot @1, with data in two data volumes.
func (w *world) runs() map[string]string {
	ctx := w.Context()
	w.must(second(w.cell.CreateFileSystem(ctx, "runs", client.FileSystemOptions{Size: 64 << 20})))
	w.onNode("runs", func(a paths.Walker) {
		w.must(cmp.Or(a.Mkdir(ctx, "d", 0o2750), a.Mkdir(ctx, "d/empty", 0o700)))
		w.save(a, "d/model", writes{0: random(1, 9<<20+5)})
		w.save(a, "gone", writes{0: random(2, 1<<20)})
		w.save(a, "d/\xff odd\n", nil)
		w.onNode("runs", func(b paths.Walker) {
			w.save(b, "d/model", writes{5000: random(3, 100)})
			w.save(b, "sparse", writes{6 << 20: make([]byte, 4096), 100: random(4, 10)})
			w.must(b.Remove(ctx, "gone"))
			link, err := b.FS.Symlink(ctx, 1, "last", "d/model", node.Creator{UID: 7, GID: 8})
			w.must(cmp.Or(err, second(b.FS.SetAttr(ctx, &filespb.SetAttr{Inode: uint64(link.Inode), Mtime: new(int64(5))}))))
		})
		w.addLinks(a)
		w.addTeam(a)
	})
	w.must(second(w.cell.CreateSnapshots(ctx, "runs@1")))
	return w.tree("runs@1")
}

// addLinks adds all that needs the second format to the file system of runs.
func (w *world) addLinks(on paths.Walker) {
	ctx := w.Context()
	for _, name := range []string{"/", "d", "d/model", "sparse"} {
		a, err := on.Stat(ctx, name, false)
		xattr := &filespb.Xattr{Name: []byte("user.a=b"), Value: []byte("\x00\xff" + name)}
		w.must(cmp.Or(err, second(on.FS.SetXattr(ctx, &filespb.SetXattr{Inode: uint64(a.Inode), Xattr: xattr}))))
		if name == "d/model" {
			w.must(second(on.FS.Link(ctx, a.Inode, files.RootInode, "same model")))
		}
	}
	w.must(second(on.FS.Mknod(ctx, files.RootInode, "pipe", syscall.S_IFIFO|0o600, node.Creator{UID: 1, GID: 2})))
	w.must(second(on.FS.Mknod(ctx, files.RootInode, "socket", syscall.S_IFSOCK|0o700, node.Creator{UID: 1, GID: 2})))
}

func TestAFileSystemComesBackInAnotherCell(t *testing.T) {
	inWorld(t, func(w *world) {
		first, ctx := w.runs(), w.Context()
		result, err := w.store.Create(ctx, w.cell, "runs@1", archive.CreateOptions{})
		if w.must(err); !result.FileSystem || result.Size != 64<<20 || result.Content > 9<<20+512<<10 {
			w.Fatalf("%+v", result)
		}
		w.onNode("runs", func(a paths.Walker) {
			w.must(a.Rename(ctx, "d", "renamed"))
			w.save(a, "new", writes{0: random(5, 4096)})
		})
		w.must(second(w.cell.CreateSnapshots(ctx, "runs@2")))
		newest := w.tree("runs@2")
		if result, err = w.store.Create(ctx, w.cell, "runs@2", archive.CreateOptions{}); err != nil || result.Transferred > 256<<10 {
			w.Fatalf("%+v, %v", result, err)
		}
		w.wantError(second(w.cell.CreateTags(ctx, "runs@v1")), client.ErrInvalidArgument, "file system")
		w.wantError(second(w.cell.Open(ctx, "runs@1", client.OpenOptions{})), client.ErrInvalidArgument, "file system")
		if result, err = w.store.Restore(ctx, w.cell, "runs@1", archive.RestoreOptions{}); err != nil || !result.Existed {
			w.Fatalf("%+v, %v", result, err)
		}

		w.newCell(inprocess.Options{})
		for range 2 {
			w.must(w.store.RestoreAll(ctx, w.cell, "", archive.RestoreOptions{}, func(archive.Result, error) {}))
			w.wantTree("runs", newest)
		}
		w.wantError(second(w.store.Restore(ctx, w.cell, "runs@1", archive.RestoreOptions{})), client.ErrExists, "--as")
		w.must(second(w.store.Remove(ctx, "runs@2", archive.RemoveOptions{})))
		w.intact()
		w.must(second(w.store.Restore(ctx, w.cell, "runs@1", archive.RestoreOptions{As: "old"})))
		w.wantTree("old@1", first)
	})
}

func TestATarFileHasLinksPipesAttributesAndACLs(t *testing.T) {
	inWorld(t, func(w *world) {
		w.runs()
		w.create("runs@1")
		got := map[string]string{}
		for r := tar.NewReader(bytes.NewReader(w.exported("runs@1"))); ; {
			h, err := r.Next()
			if err == io.EOF {
				break
			}
			w.must(err)
			got[h.Name] = fmt.Sprintf("%c %s %q", h.Typeflag, h.Linkname, h.PAXRecords["SCHILY.xattr.user.a%3Db"])
			got[h.Name] += h.PAXRecords["SCHILY.acl.access"] + h.PAXRecords["SCHILY.acl.default"]
		}
		for name, want := range map[string]string{
			"d/": `5  "\x00\xffd"`, "d/model": `0  "\x00\xffd/model"`, "sparse": `0  "\x00\xffsparse"`,
			"same model": `1 d/model ""`, "pipe": `6  ""`, "socket": "", "./": `5  "\x00\xff/"`,
			"team/": `5  ""` + teamACL(7).String(), "team/inherits": `0  ""` + teamACL(7).WithMode(0o640).String(),
		} {
			if got[name] != want {
				w.Errorf("%s is %s, want %s", name, got[name], want)
			}
		}
	})
}

func TestAFileSystemCannotBeUsedUntilItsRestoreIsComplete(t *testing.T) {
	inWorld(t, func(w *world) {
		want, ctx := w.runs(), w.Context()
		w.create("runs@1")
		refused := 0
		for n := 1; second(w.killedAt(n).Restore(ctx, w.cell, "runs@1", archive.RestoreOptions{As: "copy"})) != nil; n++ {
			if info, err := w.cell.FileSystem(ctx, "copy"); err == nil {
				_, err := node.Open(ctx, node.Config{RT: task.Real, Cell: w.cell.Internal().Files(), Name: layout.VolumeName{Volume: "copy"}})
				if w.wantError(err, client.ErrBusy, "restore"); info.State != "restoring" {
					w.Fatalf("%+v", info)
				}
				refused++
			}
		}
		if w.wantTree("copy", want); refused == 0 {
			w.Fatal("no restore was interrupted")
		}
	})
}

func TestASalvageLeavesOutTheDamagedFiles(t *testing.T) {
	inWorld(t, func(w *world) {
		want, ctx := w.runs(), w.Context()
		w.create("runs@1")
		for key, data := range w.bucket.snapshot() {
			if len(data) > 4<<20 {
				w.bucket.set(key, append(slices.Clone(data[:len(data)-1]), data[len(data)-1]^1))
			}
		}
		o := archive.RestoreOptions{As: "copy"}
		w.wantError(second(w.store.Restore(ctx, w.cell, "runs@1", o)), client.ErrCorrupt, "model")
		result, err := w.store.Salvage(ctx, w.cell, "runs@1", o)
		if w.must(err); !slices.Equal(result.LostFiles, []string{"/d/model", "/same model"}) || result.Name != "copy@1.salvaged" {
			w.Fatalf("%+v", result)
		}
		delete(want, "/d/model")
		delete(want, "/same model")
		w.wantTree("copy", want)
	})
}

func TestAPolicyArchivesAFileSystem(t *testing.T) {
	inWorld(t, func(w *world) {
		want, ctx := w.runs(), w.Context()
		name := "runs@" + layout.ScheduledSnapshot(time.Now())
		w.must(second(w.cell.CreateSnapshots(ctx, name)))
		w.must(second(archive.ApplyPolicy(ctx, w.cell, client.Policy{Volume: "runs", Every: time.Hour, Keep: 1}, w.store)))
		w.must(second(w.store.Restore(ctx, w.cell, name, archive.RestoreOptions{As: "copy"})))
		w.wantTree("copy", want)
	})
}

func TestStoredSampleOfAFileSystemStillRestores(t *testing.T) {
	inWorld(t, func(w *world) {
		ctx := w.Context()
		w.must(second(w.cell.CreateFileSystem(ctx, "runs", client.FileSystemOptions{Size: 1 << 20})))
		w.onNode("runs", func(a paths.Walker) {
			w.must(a.Mkdir(ctx, "d", 0o750))
			w.save(a, "d/f", writes{9000: random(1, 100)})
			for inode := range uint64(3) {
				w.must(second(a.FS.SetAttr(ctx, &filespb.SetAttr{Inode: inode + 1, Mtime: new(int64(inode))})))
			}
		})
		w.must(second(w.cell.CreateSnapshots(ctx, "runs@1")))
		w.loadSample("testdata/v2", "runs@1")
		w.must(second(w.store.Restore(ctx, w.cell, "runs@1", archive.RestoreOptions{As: "sample"})))
		w.wantTree("sample", w.tree("runs"))
	})
}
