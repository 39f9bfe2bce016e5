package datasetcmd

import (
	"net"
	"os/exec"
	"path/filepath"
	"testing"

	"strake/internal/skiptest"
)

func TestMountRunsTheLinesOfAnFstab(t *testing.T) {
	needFUSE(t)
	needPrograms(t, "mount", "findmnt", "pgrep", "unshare")
	if err := exec.Command("unshare", "--mount", "true").Run(); err != nil {
		skiptest.Missing(t, "it needs a mount namespace of its own: %v", err)
	}
	script, err := filepath.Abs("testdata/fstab.sh")
	must(t, err)
	unresponsive, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer unresponsive.Close()
	t.Setenv("UNRESPONSIVE_CELL", unresponsive.Addr().String())
	setUp(t, nil)
	shell(t, makeSource+refuses+"export -f refuses; unshare --mount --propagation private bash '"+script+"'")
}
