package kubelet

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

var (
	built    = flag.String("built", "", "directory that build.sh has filled")
	keepLogs = flag.String("logs", "", "directory into which a failed test copies the logs of the cluster")
)

const manifests = "../../deploy/kubernetes"

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// program returns the path of a program that build.sh has built.
func program(name string) string { return filepath.Join(*built, "bin", name) }

// output runs a command, and returns its standard output without the spaces around it.
func output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", strings.Join(cmd.Args, " "), err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := output(exec.Command(args[0], args[1:]...))
	check(t, err)
	return out
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(path), 0o755))
	check(t, os.WriteFile(path, []byte(text), 0o644))
}

// await polls until a step succeeds. Its limit only turns a hang into a message.
func await(t *testing.T, what string, step func() error) {
	t.Helper()
	for deadline := time.Now().Add(8 * time.Minute); ; time.Sleep(2 * time.Second) {
		err := step()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("gave up waiting until %s: %v", what, err)
		}
	}
}

func expect(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %q, want %q", what, got, want)
	}
}
