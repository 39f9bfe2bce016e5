package executable

import (
	"errors"
	"os"
	"os/exec"
	"testing"

	"strake/internal/errs"
	"strake/internal/skiptest"
)

func sh(t *testing.T, script string) {
	t.Helper()
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// install enters a directory with the program a/b/program, which succeeds, and then runs a script.
func install(t *testing.T, script string) (dir string) {
	if os.Geteuid() != 0 {
		skiptest.Missing(t, "only root can give files to another user")
	}
	dir = t.TempDir()
	t.Chdir(dir)
	sh(t, "umask 022; chmod 755 .; mkdir -p a/b; cp /bin/true a/b/program; "+script)
	return dir
}

func TestAPathIsProtectedOnlyIfEveryStepIs(t *testing.T) {
	for script, want := range map[string]bool{
		"":                                       true,
		"chmod 1777 a":                           true,
		"mv a/b c; ln -s ../c a/b":               true,
		"mv a/b c; ln -s /c a/b":                 true,
		"chmod 777 .":                            false,
		"chmod 775 a":                            false,
		"chown 1 a":                              false,
		"chown 1 a/b/program":                    false,
		"chmod 1757 a/b/program":                 false,
		"rm a/b/program":                         false,
		"rm -r a/b; ln -s b a/b":                 false,
		"mv a/b c; ln -s /c a/b; chown 1 c":      false,
		"mv a/b c; ln -s /c a/b; chown -h 1 a/b": false,
	} {
		if got := Protected(install(t, script), "/a/b/program"); got != want {
			t.Errorf("after %q: got %t, want %t", script, got, want)
		}
	}
}

func TestAnOpenProgramStaysTheSame(t *testing.T) {
	for rights, change := range map[string]string{
		"chown 1 a/b":         "rm a/b/program; cp /bin/false a/b/program",
		"chown 1 a/b/program": "cat /bin/false >a/b/program",
	} {
		path := install(t, rights) + "/a/b/program"
		if _, err := Open(path, Running); !errors.Is(err, errs.PermissionDenied) {
			t.Errorf("after %q, a program that root does not run gives %v", rights, err)
		}
		p, err := Open(path, path)
		if err != nil {
			t.Fatal(err)
		}
		sh(t, change)
		if err := exec.Command(p.Path).Run(); err != nil {
			t.Errorf("after %q and %q: %v", rights, change, err)
		}
		p.Close()
	}
}
