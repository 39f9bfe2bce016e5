package filesys

import (
	"archive/tar"
	"errors"
	"io/fs"
	"os"
	"syscall"
	"testing"

	"strake/client"
	"strake/files/node"
)

func TestMkdirAllCreatesWhatIsMissing(t *testing.T) {
	onFakeTime(t, func(t *testing.T, _ *client.Cell, fsys *FS) {
		ctx := t.Context()
		writeFile(t, fsys, "f", "")
		symlink(t, fsys, "link", "a/b")
		symlink(t, fsys, "dangling", "no")
		for _, name := range []string{"a/b/c", "a/b/c", "/a//d/e/", "link", "link/../x/y", "p/../q/.", ".", "/"} {
			must(t, fsys.MkdirAll(ctx, name, 0o750))
		}
		for _, name := range []string{"a", "a/b/c", "a/d/e", "a/x/y", "p", "q"} {
			if info, err := fsys.Stat(ctx, name); err != nil || info.Mode() != fs.ModeDir|0o750 {
				t.Errorf("%s: got %v and %v", name, info, err)
			}
		}
		for name, want := range map[string]error{"f": syscall.ENOTDIR, "f/a/b": syscall.ENOTDIR, "dangling/a": syscall.EEXIST, "../a": syscall.EXDEV} {
			if err := fsys.MkdirAll(ctx, name, 0o755); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", name, err, want)
			}
		}
	})
}

func TestSeveralNodesCanCreateTheSameDirectories(t *testing.T) {
	onFakeTime(t, func(t *testing.T, cell *client.Cell, fsys *FS) {
		nodes, results := []*FS{fsys, open(t, cell, "fs"), open(t, cell, "fs")}, make(chan error)
		for _, node := range nodes {
			go func() { results <- node.MkdirAll(t.Context(), "a/b/c/d", 0o755) }()
		}
		must(t, errors.Join(<-results, <-results, <-results))
	})
}

func TestNewFilesAndDirectoriesKeepSpecialModeBits(t *testing.T) {
	onFakeTime(t, func(t *testing.T, _ *client.Cell, fsys *FS) {
		ctx := t.Context()
		for _, bit := range []fs.FileMode{fs.ModeSetuid, fs.ModeSetgid, fs.ModeSticky} {
			file, dir := bit|0o755, fs.ModeDir|bit|0o755
			f, err := fsys.OpenFile(ctx, file.String(), os.O_WRONLY|os.O_CREATE, file)
			must(t, err)
			must(t, errors.Join(f.Close(ctx), fsys.Mkdir(ctx, dir.String(), dir)))
			for _, want := range []fs.FileMode{file, dir} {
				if info, err := fsys.Stat(ctx, want.String()); err != nil || info.Mode() != want {
					t.Errorf("got %v and %v, want the mode %v", info, err, want)
				}
			}
		}
	})
}

func TestPackageTarFindsTheOwner(t *testing.T) {
	onFakeTime(t, func(t *testing.T, cell *client.Cell, fsys *FS) {
		ctx := t.Context()
		must(t, errorOf(fsys.walker.FS.Mkdir(ctx, top(t, fsys), "dir", 0o755, node.Creator{UID: 1234, GID: 5678})))
		must(t, errorOf(cell.CreateSnapshots(ctx, "fs@one")))
		for _, name := range []string{"fs", "fs@one"} {
			info, err := fs.Stat(open(t, cell, name).FS(ctx), "dir")
			must(t, err)
			if h, err := tar.FileInfoHeader(info, ""); err != nil || h.Uid != 1234 || h.Gid != 5678 {
				t.Errorf("%s: got %+v and %v", name, h, err)
			}
		}
	})
}

func TestRemoveAllRemovesATreeButNotWhatItsLinksLeadTo(t *testing.T) {
	onFakeTime(t, func(t *testing.T, cell *client.Cell, fsys *FS) {
		ctx := t.Context()
		for _, dir := range []string{"kept", "a", "a/b/c", "a/d"} {
			must(t, fsys.MkdirAll(ctx, dir, 0o755))
			writeFile(t, fsys, dir+"/f", "x")
		}
		symlink(t, fsys, "link", "kept")
		symlink(t, fsys, "inner", "../kept")
		must(t, fsys.Rename(ctx, "inner", "a/inner"))
		for _, name := range []string{"/", ".", "kept/.", "a/.."} {
			if err := fsys.RemoveAll(ctx, name); !errors.Is(err, syscall.EINVAL) {
				t.Errorf("%s: got %v, want EINVAL", name, err)
			}
		}
		results := make(chan error)
		for _, node := range []*FS{fsys, open(t, cell, "fs")} {
			go func() { results <- node.RemoveAll(ctx, "a") }()
		}
		must(t, errors.Join(<-results, <-results))
		for _, name := range []string{"link/", "missing/deep", ""} {
			must(t, fsys.RemoveAll(ctx, name))
		}
		must(t, errorOf(fsys.Stat(ctx, "kept/f")))
		if names, err := fsys.ReadDir(ctx, "/"); err != nil || len(names) != 1 {
			t.Errorf("got %q and %v, want only kept", names, err)
		}
	})
}
