package skiptest

import (
	"os"
	"testing"
)

// Strict reports whether a missing requirement is a failure, as it is in CI.
func Strict() bool { return os.Getenv("STRAKE_TEST_NO_SKIP") != "" }

// Missing ends a test that lacks a program, a privilege or a file. It fails if Strict.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	if Strict() {
		t.Fatalf("STRAKE_TEST_NO_SKIP is set, and this test cannot run: "+format, args...)
	}
	t.Skipf("NOT CHECKED: "+format, args...)
}

// Feature is something that CI cannot install. The features below are the only ones that CI may lack.
type Feature struct{ name string }

var (
	// Kernel options are chosen by the host: IPv6, congestion control, netem, huge pages, cachestat.
	Kernel = Feature{"an optional kernel feature"}
	// Disk properties also depend on the host: the sector size, and whether the disk has statistics.
	Disk = Feature{"another kind of disk"}
)

// Unsupported skips a test that needs a feature, even if Strict.
func Unsupported(t testing.TB, f Feature, format string, args ...any) {
	t.Helper()
	t.Skipf("NOT CHECKED without "+f.name+": "+format, args...)
}

// Long skips a test under -short.
func Long(t testing.TB, why string) {
	t.Helper()
	if testing.Short() {
		t.Skip("-short: " + why)
	}
}

// RunBy skips a test that belongs to another make target.
func RunBy(t testing.TB, target string) {
	t.Helper()
	t.Skipf("run it with `make %s`", target)
}
