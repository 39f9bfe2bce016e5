package fusemount

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"strake/internal/skiptest"
)

// Root can run the helper too, although only other users need it.
func TestTheHelperMountsWithAnyName(t *testing.T) {
	if _, err := os.Stat("/dev/fuse"); err != nil || os.Geteuid() != 0 || helperCommand().Err != nil {
		skiptest.Missing(t, "it needs /dev/fuse, fusermount3 and root")
	}
	dir := filepath.Join(t.TempDir(), "a,b")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	fd, err := mountByHelper(dir, Options{Name: "ds@v1/c,d", CheckModes: true})
	if err != nil {
		t.Fatal(err)
	}
	defer os.NewFile(uintptr(fd), "device").Close()
	table, _ := os.ReadFile("/proc/self/mounts")
	if err := runHelper(helperCommand("-u", "-z", dir)); err != nil {
		t.Error(err)
	}
	if want := "ds@v1/c,d " + dir + " fuse.strake ro,nosuid,nodev"; !strings.Contains(string(table), want) {
		t.Errorf("the mount table lacks %q:\n%s", want, table)
	}
}
