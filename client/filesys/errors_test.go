package filesys

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"

	"strake/client"
)

func TestEverythingThatIsMissingMatchesErrNotExist(t *testing.T) {
	onFakeTime(t, func(t *testing.T, cell *client.Cell, fsys *FS) {
		ctx := t.Context()
		must(t, errorOf(cell.CreateVolume(ctx, "v", client.VolumeOptions{Size: 1 << 20})))
		for what, err := range map[string]error{
			"volume":                 errorOf(cell.Open(ctx, "no", client.OpenOptions{})),
			"volume ID":              errorOf(cell.VolumeByID(ctx, 99)),
			"removed volume":         errorOf(cell.UndeleteVolume(ctx, "no", 0)),
			"volume of a tag":        errorOf(cell.OpenSnapshot(ctx, "no@v1")),
			"tag":                    errorOf(cell.HoldTag(ctx, "v@no", "me")),
			"digest":                 errorOf(cell.OpenDigest(ctx, "", strings.Repeat("1", 64))),
			"origin":                 errorOf(cell.CloneVolume(ctx, "v@no", "w")),
			"file system":            errorOf(Open(ctx, cell, "no", Options{})),
			"snapshot":               errorOf(Open(ctx, cell, "fs@no", Options{})),
			"file":                   errorOf(fsys.OpenFile(ctx, "no", os.O_RDONLY, 0)),
			"directory":              errorOf(fs.ReadDir(fsys.FS(ctx), "no/dir")),
			"class":                  errorOf(cell.Class(ctx, "no")),
			"class of a handle":      errorOf(cell.Open(ctx, "v", client.OpenOptions{Class: "no"})),
			"class of a volume":      errorOf(cell.CreateVolume(ctx, "w", client.VolumeOptions{Size: 1 << 20, Class: "no"})),
			"class of a file system": errorOf(cell.CreateFileSystem(ctx, "w", client.FileSystemOptions{Size: 1 << 30, Class: "no"})),
			"class of a reservation": errorOf(cell.Reserve(ctx, client.Reservation{Job: "j", Class: "no"}, true)),
			"reservation":            cell.EndReservation(ctx, "no"),
			"tenant":                 errorOf(cell.LookUpTenant(ctx, "no")),
			"policy":                 errorOf(cell.Policy(ctx, "v")),
			"server":                 cell.RemoveServer(ctx, 99),
			"device":                 cell.ChangeDevice(ctx, 99, client.DrainDevices),
			"credentials":            errorOf(client.LoadCredentials(t.TempDir() + "/no")),
		} {
			if !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("a missing %s: got %v", what, err)
			}
		}
	})
}

func TestAClosedStreamNamesTheOperation(t *testing.T) {
	onFakeTime(t, func(t *testing.T, _ *client.Cell, fsys *FS) {
		ctx, p := t.Context(), []byte{0}
		f := openFile(t, fsys, "f", os.O_RDWR|os.O_CREATE)
		closed, other := f.Stream(ctx), f.Stream(ctx)
		dir, err := fsys.FS(ctx).Open(".")
		must(t, errors.Join(err, dir.Close(), closed.Close()))
		wantClosed(t, "read", errorOf(dir.Read(p)))
		for _, s := range []Stream{closed, other} {
			wantClosed(t, "read", errorOf(s.Read(p)))
			wantClosed(t, "write", errorOf(s.Write(p)))
			wantClosed(t, "write", errorOf(s.WriteAt(p, 0)))
			wantClosed(t, "seek", errorOf(s.Seek(0, io.SeekEnd)))
			wantClosed(t, "close", s.Close())
		}
	})
}

func TestTheStandardInterfacesEndWithTheFS(t *testing.T) {
	onFakeTime(t, func(t *testing.T, cell *client.Cell, writer *FS) {
		ctx := t.Context()
		writeFile(t, writer, "f", "data")
		must(t, errorOf(cell.CreateSnapshots(ctx, "fs@one")))
		for name, flag := range map[string]int{"fs": os.O_RDWR, "fs@one": os.O_RDONLY} {
			fsys, err := Open(ctx, cell, name, Options{})
			must(t, err)
			standard, f := fsys.FS(ctx), openFile(t, fsys, "f", flag)
			dir, err := standard.Open(".")
			must(t, errors.Join(err, errorOf(fs.ReadFile(standard, "f")), fsys.Close(ctx)))

			wantClosed(t, "open", errorOf(standard.Open("f")))
			wantClosed(t, "stat", errorOf(fs.Stat(standard, ".")))
			wantClosed(t, "readlink", errorOf(fs.ReadLink(standard, "f")))
			wantClosed(t, "readdir", errorOf(dir.(fs.ReadDirFile).ReadDir(0)))
			wantClosed(t, "read", errorOf(f.Stream(ctx).Read([]byte{0})))
			wantClosed(t, "write", errorOf(f.Stream(ctx).Write([]byte{0})))
		}
	})
}

func wantClosed(t *testing.T, op string, err error) {
	t.Helper()
	if e, ok := err.(*fs.PathError); !ok || e.Op != op || !errors.Is(err, fs.ErrClosed) {
		t.Errorf("got %v, want fs.ErrClosed from %s", err, op)
	}
}

func TestTheHintForADatasetSaysHowToReadIt(t *testing.T) {
	onFakeTime(t, func(t *testing.T, cell *client.Cell, _ *FS) {
		must(t, errorOf(cell.CreateVolume(t.Context(), "d", client.VolumeOptions{Size: 1 << 20})))
		must(t, errorOf(cell.CreateTags(t.Context(), "d@v1")))
		_, err := Open(t.Context(), cell, "d@v1", Options{})
		if hint := client.HintOf(err); !strings.Contains(hint, "dataset.Open") {
			t.Errorf("got %v with the hint %q", err, hint)
		}
	})
}

// Released programs compare the Err of a PathError with an errno, and os.IsNotExist looks no deeper.
func TestRefusalsStayBareErrnosAndHaveKinds(t *testing.T) {
	onFakeTime(t, func(t *testing.T, cell *client.Cell, fsys *FS) {
		ctx := t.Context()
		f := openFile(t, fsys, "f", os.O_WRONLY|os.O_CREATE)
		must(t, errors.Join(f.Close(ctx), errorOf(cell.CreateSnapshots(ctx, "fs@one"))))
		for _, test := range []struct {
			err  error
			want fs.PathError
			kind client.Kind
		}{
			{fsys.Rename(ctx, "no", "g"), fs.PathError{Op: "rename", Path: "no", Err: syscall.ENOENT}, client.ErrNotFound},
			{fsys.Mkdir(ctx, "f", 0o755), fs.PathError{Op: "mkdir", Path: "f", Err: syscall.EEXIST}, client.ErrExists},
			{open(t, cell, "fs@one").Remove(ctx, "f"), fs.PathError{Op: "remove", Path: "f", Err: syscall.EROFS}, client.ErrReadOnly},
			{f.Close(ctx), fs.PathError{Op: "close", Path: "f", Err: syscall.EBADF}, client.ErrClosed},
			{f.Stream(ctx).Close(), fs.PathError{Op: "close", Path: "f", Err: fs.ErrClosed}, client.ErrClosed},
			{errorOf(fsys.FS(ctx).Open("/f")), fs.PathError{Op: "open", Path: "/f", Err: fs.ErrInvalid}, client.ErrInvalidArgument},
		} {
			if got, ok := test.err.(*fs.PathError); !ok || *got != test.want || KindOf(got) != test.kind {
				t.Errorf("got %v of kind %v, want %v of kind %v", test.err, KindOf(test.err), &test.want, test.kind)
			}
		}
	})
}
