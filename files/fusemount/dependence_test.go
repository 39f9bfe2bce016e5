package fusemount

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAPathPassesAMountPointAlsoThroughLinks(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for link, target := range map[string]string{"relative": "mnt/d", "absolute": dir + "/relative", "loop": "loop", "away": "/"} {
		if err := os.Symlink(target, dir+"/"+link); err != nil {
			t.Fatal(err)
		}
	}
	for path, want := range map[string]bool{
		"mnt": true, "mnt/d/f": true, "mnt/../f": true, "relative/f": true, "absolute/f": true,
		"": false, "mnt2/f": false, "loop/f": false, "away/mnt": false,
	} {
		if got := passesAny(dir+"/"+path, map[string]bool{dir + "/mnt": true}); got != want {
			t.Errorf("%q passes the mount point: %t, want %t", path, got, want)
		}
	}
}
