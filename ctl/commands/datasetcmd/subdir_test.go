package datasetcmd

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"strake/internal/skiptest"
)

func TestAMountShowsASubdirectory(t *testing.T) {
	needFUSE(t)
	needPrograms(t, "python3", "pgrep")
	scenes, err := filepath.Abs("testdata/subdir.py")
	must(t, err)
	for _, scene := range []string{"spellings", "wrong_paths", "rights_of_a_user", "snapshot", "renamed_and_removed", "top_moves_below_its_former_child"} {
		t.Run(scene, func(t *testing.T) {
			if scene == "rights_of_a_user" && os.Geteuid() != 0 {
				skiptest.Missing(t, "only root can mount for another user")
			}
			setUp(t, nil)
			unmountAtEnd(t, "a", "b")
			shell(t, makeSource+"strake fs create runs --size 1GiB; python3 -B '"+scenes+"' "+scene)
		})
	}
}

func needPrograms(t *testing.T, programs ...string) {
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			skiptest.Missing(t, "%v", err)
		}
	}
}

func unmountAtEnd(t *testing.T, names ...string) {
	for _, name := range names {
		dir, err := filepath.Abs(name)
		must(t, err)
		t.Cleanup(func() { exec.Command("fusermount3", "-uz", dir).Run() })
	}
}
