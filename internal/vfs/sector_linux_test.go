package vfs_test

import (
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"strake/internal/skiptest"
	"strake/internal/vfs"
)

// A 512e disk rewrites a whole physical sector, so a power cut can damage all of it.
func TestSectorCoversThePhysicalSector(t *testing.T) {
	dir := t.TempDir()
	out, err := exec.Command("sh", "-c", `lsblk -dno PHY-SEC "$(findmnt -vno SOURCE -T "$0")"`, dir).Output()
	physical, _ := strconv.ParseInt(strings.TrimSpace(string(out)), 10, 64)
	if physical <= 512 {
		skiptest.Unsupported(t, skiptest.Disk, "%s is not on a disk with large physical sectors (%v)", dir, err)
	}
	f, err := openOS(t).Create("log")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if got := f.Sector(); got != min(physical, vfs.DirectAlign) {
		t.Errorf("Sector is %d on a disk with physical sectors of %d bytes", got, physical)
	}
}
