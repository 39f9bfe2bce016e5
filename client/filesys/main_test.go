package filesys

import (
	"context"
	"testing"
	"testing/synctest"

	"strake/client"
	"strake/e2e/inprocess"
	"strake/files"
	"strake/internal/network/memnet"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func errorOf(_ any, err error) error { return err }

// onFakeTime runs a test with a cell that has the empty file system "fs".
func onFakeTime(t *testing.T, test func(*testing.T, *client.Cell, *FS)) {
	synctest.Test(t, func(t *testing.T) {
		cell := inprocess.Start(t, inprocess.Options{Network: memnet.New(), Chunkds: 3, Direct: true}).Dial()
		test(t, cell, create(t, cell))
	})
}

func create(t testing.TB, cell *client.Cell) *FS {
	_, err := cell.CreateFileSystem(t.Context(), "fs", client.FileSystemOptions{Size: 1 << 30})
	must(t, err)
	return open(t, cell, "fs")
}

func open(t testing.TB, cell *client.Cell, name string) *FS {
	t.Helper()
	fsys, err := Open(t.Context(), cell, name, Options{})
	must(t, err)
	t.Cleanup(func() { must(t, fsys.Close(context.Background())) })
	return fsys
}

func openFile(t testing.TB, fsys *FS, name string, flag int) *File {
	t.Helper()
	f, err := fsys.OpenFile(t.Context(), name, flag, 0o644)
	must(t, err)
	return f
}

func top(t *testing.T, fsys *FS) files.Inode {
	t.Helper()
	a, err := fsys.walker.FS.Top(t.Context())
	must(t, err)
	return a.Inode
}
