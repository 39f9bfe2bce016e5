package filesys

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"syscall"
	"testing"
	"testing/fstest"

	"strake/client"
	"strake/files/node"
)

func TestAFileSystemAndItsSnapshotAreStandardFSs(t *testing.T) {
	onFakeTime(t, func(t *testing.T, cell *client.Cell, fsys *FS) {
		ctx := t.Context()
		must(t, errors.Join(fsys.Mkdir(ctx, "dir", 0o755), fsys.Mkdir(ctx, "dir/bare", 0o700)))
		writeFile(t, fsys, "dir/f", "0123456789")
		writeFile(t, fsys, "empty", "")
		symlink(t, fsys, "link", "dir/f")
		_, err := cell.CreateSnapshots(ctx, "fs@one")
		must(t, err)
		writeFile(t, fsys, "later", "x")

		snapshot := open(t, cell, "fs@one").FS(ctx)
		must(t, fstest.TestFS(fsys.FS(ctx), "dir/f", "dir/bare", "empty", "link", "later"))
		must(t, fstest.TestFS(snapshot, "dir/f", "dir/bare", "empty", "link"))

		for url, status := range map[string]int{"/link": http.StatusPartialContent, "/dir/": http.StatusOK, "/later": http.StatusNotFound} {
			request, reply := httptest.NewRequest("GET", url, nil), httptest.NewRecorder()
			request.Header.Set("Range", "bytes=2-4")
			http.FileServerFS(snapshot).ServeHTTP(reply, request)
			if reply.Code != status || status == http.StatusPartialContent && reply.Body.String() != "234" {
				t.Errorf("GET %s: got %d %q, want status %d", url, reply.Code, reply.Body, status)
			}
		}
	})
}

func TestLinksPipesAndSocketsAreNotRegularFiles(t *testing.T) {
	onFakeTime(t, func(t *testing.T, _ *client.Cell, fsys *FS) {
		ctx := t.Context()
		symlink(t, fsys, "link", "../outside")
		for name, mode := range map[string]uint32{"pipe": syscall.S_IFIFO, "socket": syscall.S_IFSOCK} {
			_, err := fsys.walker.FS.Mknod(ctx, top(t, fsys), name, mode|0o666, node.Creator{})
			must(t, err)
		}
		for name, want := range map[string]fs.FileMode{"link": fs.ModeSymlink, "pipe": fs.ModeNamedPipe, "socket": fs.ModeSocket} {
			info, err := fs.Lstat(fsys.FS(ctx), name)
			must(t, err)
			if info.Mode().Type() != want {
				t.Errorf("%s has the mode %v, want the type %v", name, info.Mode(), want)
			}
			if _, err := fsys.FS(ctx).Open(name); err == nil {
				t.Errorf("%s can be opened", name)
			}
		}
		if target, err := fs.ReadLink(fsys.FS(ctx), "link"); target != "../outside" || err != nil {
			t.Errorf("ReadLink: got %q and %v", target, err)
		}
	})
}

func TestTheFSListsADirectoryOfSeveralPages(t *testing.T) {
	onFakeTime(t, func(t *testing.T, _ *client.Cell, fsys *FS) {
		var want []string
		for severalPages := false; !severalPages; {
			for range 100 {
				name := fmt.Sprintf("%0200d", len(want))
				symlink(t, fsys, name, "x")
				want = append(want, name)
			}
			_, more, err := fsys.walker.List(t.Context(), ".", "")
			must(t, err)
			severalPages = more
		}
		if got, err := fs.Glob(fsys.FS(t.Context()), "*"); err != nil || !slices.Equal(got, want) {
			t.Errorf("got %d names and %v, want %d", len(got), err, len(want))
		}
	})
}

func TestALinkThatEndsWithASlashLeadsOnlyToADirectory(t *testing.T) {
	onFakeTime(t, func(t *testing.T, _ *client.Cell, fsys *FS) {
		ctx := t.Context()
		must(t, fsys.Mkdir(ctx, "dir", 0o755))
		writeFile(t, fsys, "dir/f", "data")
		symlink(t, fsys, "good", "dir/")
		must(t, errors.Join(errorOf(fs.ReadFile(fsys.FS(ctx), "good/f")), errorOf(fs.ReadDir(fsys.FS(ctx), "good"))))
		for name, target := range map[string]string{"slash": "dir/f/", "dot": "dir/f/."} {
			symlink(t, fsys, name, target)
			if _, err := fsys.FS(ctx).Open(name); !errors.Is(err, syscall.ENOTDIR) {
				t.Errorf("a link to %s: got %v, want ENOTDIR", target, err)
			}
			must(t, errorOf(fsys.Stat(ctx, name))) // as released
		}
	})
}

func writeFile(t *testing.T, fsys *FS, name, text string) {
	t.Helper()
	s := openFile(t, fsys, name, os.O_WRONLY|os.O_CREATE).Stream(t.Context())
	_, err := io.WriteString(s, text)
	must(t, errors.Join(err, s.Close()))
}

// symlink creates a link in the top directory, as a mount would.
func symlink(t *testing.T, fsys *FS, name, target string) {
	t.Helper()
	_, err := fsys.walker.FS.Symlink(t.Context(), top(t, fsys), name, target, node.Creator{})
	must(t, err)
}

func TestTheFSShowsSpecialModeBits(t *testing.T) {
	onFakeTime(t, func(t *testing.T, _ *client.Cell, fsys *FS) {
		for bit, want := range map[uint32]fs.FileMode{syscall.S_ISUID: fs.ModeSetuid, syscall.S_ISGID: fs.ModeSetgid, syscall.S_ISVTX: fs.ModeSticky} {
			name := fmt.Sprint(bit)
			_, err := fsys.walker.FS.Mknod(t.Context(), top(t, fsys), name, syscall.S_IFIFO|bit|0o755, node.Creator{})
			must(t, err)
			info, err := fs.Stat(fsys.FS(t.Context()), name)
			must(t, err)
			if want |= fs.ModeNamedPipe | 0o755; info.Mode() != want {
				t.Errorf("got the mode %v, want %v", info.Mode(), want)
			}
		}
	})
}

func TestACanceledLookupMatchesTheErrorOfItsContext(t *testing.T) {
	onFakeTime(t, func(t *testing.T, _ *client.Cell, fsys *FS) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := fsys.FS(ctx).Open("unknown"); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, which does not match context.Canceled", err)
		}
	})
}
