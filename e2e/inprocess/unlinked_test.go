package inprocess

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"strake/client"
	"strake/internal/vfs"
)

func overwritten(disk vfs.FS, path string) error {
	f, err := disk.Create("other")
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), disk.Rename("other", path))
}

// The servers have the files open, and go on reading them: that saves more than m.
func TestShardFilesThatLostTheirNamesAreFoundAndMadeAgain(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct {
		harm   func(vfs.FS, string) error
		sealed bool
	}{
		"deleted":           {vfs.FS.Remove, true},
		"replaced":          {overwritten, true},
		"deleted unsealed":  {vfs.FS.Remove, false},
		"replaced unsealed": {overwritten, false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := start(t, Options{Chunkds: 3})
				cell, v := volume(t, c, 16*mib, 2, 1)
				want := pattern(1, mib)
				write(t, v, want, 0)
				if flush(t, v); x.sealed {
					closed(t, v)
					finalized(t, c, "v")
				}
				for shard := range 3 {
					s, path := placed(c, segments(t, c, "v")[0], shard)
					if err := x.harm(s.Disk, path); err != nil {
						t.Fatal(err)
					}
				}
				if found, _ := scrubbed(t, c, cell, false); len(found) != 3 {
					t.Fatalf("found %v, want all three", found)
				}
				if healthy(t, c, cell); !x.sealed {
					closed(t, v)
				}
				KillAll(c.Chunkds...)
				c.Chunkds[0].Restart()
				c.Chunkds[1].Restart()
				holds(t, open(t, c.Dial(), "v", client.OpenOptions{}), want, 0)
			})
		})
	}
}

// removeAll removes a directory in which a running server may create files meanwhile.
func removeAll(dir string) error {
	for {
		if err := os.RemoveAll(dir); !errors.Is(err, syscall.ENOTEMPTY) {
			return err
		}
	}
}

func TestADeviceWhoseDirectoryIsGoneIsDown(t *testing.T) {
	t.Parallel()
	for name, harm := range map[string]func(dir string) error{
		"removed":       removeAll,
		"moved":         func(dir string) error { return os.Rename(dir, dir+".old") },
		"without index": func(dir string) error { return removeAll(filepath.Join(dir, "index")) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				dir := t.TempDir()
				c := start(t, Options{Chunkds: 1, Disk: func(int) (vfs.FS, error) { return vfs.NewOS(dir) }})
				defer c.Chunkds[0].Kill()
				if err := harm(dir); err != nil {
					t.Fatal(err)
				}
				cell := c.Dial()
				if _, err := cell.Scrub(t.Context(), true, false); err != nil {
					t.Fatal(err)
				}
				waitForState(t, c, cell, uint64(c.Chunkds[0].ID()), "down")
			})
		})
	}
}
