package datafile

import (
	"testing"

	"strake/chunkd/store/internal/device"
	"strake/internal/layout"
	"strake/internal/vfs/memfs"
)

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestOnlyIdleFilesAreClosedToKeepTheLimit(t *testing.T) {
	disk := memfs.New(memfs.Options{})
	ok(t, disk.MkdirAll(device.ShardDir))
	c := NewCache(disk, 2)
	defer c.Close()
	var files []*File
	for generation := range layout.Generation(4) {
		name := Name{Generation: generation + 1}
		_, err := disk.Create(name.Path())
		ok(t, err)
		f, err := c.Acquire(name)
		ok(t, err)
		files = append(files, f)
	}
	for _, f := range files[1:] {
		c.Release(f)
	}
	if c.Len() != 2 {
		t.Errorf("%d files are open, want 2", c.Len())
	}
	c.CloseIdle()
	if users := c.Forget(files[0].name); users != 1 || c.Len() != 0 {
		t.Errorf("%d users and %d open files, want 1 and 0", users, c.Len())
	}
	ok(t, files[0].Sync()) // still in use
	if c.Release(files[0]); files[0].Sync() == nil {
		t.Error("a removed file stays open after its last use")
	}
}
