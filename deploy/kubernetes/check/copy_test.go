package check

import (
	"io/fs"
	"path/filepath"
	"testing"
)

// Flux and other tools drop symbolic links when they fetch a chart from git.
func TestTheChartHasACurrentCopyOfTheBaseAndNoLinks(t *testing.T) {
	const chart = "../../helm/strake"
	err := filepath.WalkDir(chart, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type() == fs.ModeSymlink {
			t.Errorf("%s is a link", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, pattern := range []string{"../*.yaml", "../*.sh", "../csi/*.yaml"} {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			name, _ := filepath.Rel("..", file)
			if read(t, file) != read(t, filepath.Join(chart, "base", name)) {
				t.Errorf("the chart's copy of %s differs; edit the one in deploy/kubernetes, and run `make chart`", name)
			}
		}
	}
}
