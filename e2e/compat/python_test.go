package compat

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"strake/e2e/release"
)

// comparePython returns the number of names in an old package, and how a new one breaks them.
func comparePython(t *testing.T, old, current string) (names int, breaks string) {
	count, breaks, _ := strings.Cut(run(t, "", "python3", filepath.Join("testdata", "python_api.py"), old, current), "\n")
	names, err := strconv.Atoi(count)
	must(t, err)
	return names, breaks
}

func TestPythonNamesAndParametersOfTheReleaseStillExist(t *testing.T) {
	eachRelease(t, release.OldestPeer, func(t *testing.T, old baseline, current build) {
		pkg := filepath.Join("client", "python", "strake")
		names, breaks := comparePython(t, filepath.Join(old.source, pkg), filepath.Join(current.source, pkg))
		if names < 250 || breaks != "" {
			t.Errorf("compared %d names, want at least 250 and no breaks:\n%s", names, breaks)
		}
	})
}

func TestThePythonComparisonDetectsEachKindOfBreak(t *testing.T) {
	skipUnlessEnabled(t)
	const api = "class _Base:\n  def close(self): ...\nclass File(_Base, OSError):\n  def read(self, n, at=0, *, qos=None): self.size = 1\n"
	pkg := func(source string) string {
		dir := filepath.Join(t.TempDir(), "strake")
		must(t, os.Mkdir(dir, 0o755))
		must(t, os.WriteFile(filepath.Join(dir, "__init__.py"), []byte("from ._file import File\n__all__ = ['File']\n"), 0o644))
		must(t, os.WriteFile(filepath.Join(dir, "_file.py"), []byte(source), 0o644))
		return dir
	}
	old := pkg(api)
	if _, breaks := comparePython(t, old, pkg(strings.NewReplacer("_Base", "_Other", "n, at=0, *,", "n=1, at=0, more=0,").Replace(api))); breaks != "" {
		t.Errorf("compatible changes were reported:\n%s", breaks)
	}
	for _, change := range [][2]string{
		{"close", "stop"}, {", OSError", ""}, {"size", "_size"}, {"def read", "async def read"}, {"at=0", "at=1"},
		{"at=0", "more=0, at=0"}, {"at=0, *", "*, at=0"}, {"qos=None", "cls=None"}, {"qos=None", "qos=None, job"},
	} {
		if _, breaks := comparePython(t, old, pkg(strings.Replace(api, change[0], change[1], 1))); breaks == "" {
			t.Errorf("no break was reported after replacing %q with %q", change[0], change[1])
		}
	}
}
