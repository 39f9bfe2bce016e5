package quickstart

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"strake/e2e/testcell"
	"strake/internal/porttest"
	"strake/internal/skiptest"
	"strake/node/export/attach"
)

// TestTheREADMEsCommands runs the README's shell blocks in order, and then those that try a volume as a disk.
func TestTheREADMEsCommands(t *testing.T) {
	skiptest.Long(t, "starts a cell")
	text, err := os.ReadFile("../../README.md")
	check(t, err)
	page, err := os.ReadFile("../../docs/guides/attach.md")
	check(t, err)
	tryDisk, _, _ := strings.Cut(string(page), "## Attach and detach")
	s := newSession(t)
	for _, part := range strings.Split(string(text)+tryDisk, "```sh\n")[1:] {
		script, _, _ := strings.Cut(part, "```")
		switch {
		case strings.HasPrefix(script, "make "):
			checkMakeTargets(t, script)
		case strings.HasPrefix(script, "# terminal 1\n"):
			s.startCell(t, script)
		case strings.HasPrefix(script, "# terminal 2\n"):
			s.mustPrint(t, script, "architecture.md")
		case strings.HasPrefix(script, "# terminal 2, as root"):
			t.Run("as root", func(t *testing.T) { s.mountVolume(t, script) })
		default:
			t.Fatalf("this test does not know how to run the block:\n%s", script)
		}
	}
	s.mustPrint(t, "bin/strake volume export demo@docs - | tar t # the snapshot keeps the old content", "architecture.md")
}

// checkMakeTargets runs a block of make commands as a dry run. It cannot run them for real,
// because one of them runs this test; .ci/run does.
func checkMakeTargets(t *testing.T, script string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "bash", "-e", "-c", script)
	cmd.Dir, cmd.Env = "../..", append(os.Environ(), "MAKEFLAGS=n")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%s%v\n%s", script, err, out)
	}
}

// session is a reader's shell, in a copy of what the README's commands use of a built
// checkout. Its port, volume name and mount point are its own, so that it cannot touch a
// real cell or collide with another run.
type session struct {
	dir    string
	env    []string
	rename *strings.Replacer
}

func newSession(t *testing.T) *session {
	t.Helper()
	dir := t.TempDir()
	check(t, os.Mkdir(filepath.Join(dir, "bin"), 0o755))
	_, err := testcell.Build(t.Context(), filepath.Join(dir, "bin"))
	check(t, err)
	check(t, os.CopyFS(filepath.Join(dir, "docs"), os.DirFS("../../docs")))
	check(t, errors.Join(os.WriteFile(filepath.Join(dir, "README.md"), []byte("# strake\n"), 0o644),
		os.WriteFile(filepath.Join(dir, "strake.toml"), nil, 0o644)))
	address, err := porttest.Reserve(t)
	check(t, err)
	return &session{
		dir: dir,
		env: append(os.Environ(), "STRAKE_CELL="+address, "STRAKE_DEV_LISTEN="+address,
			"STRAKE_CONFIG="+filepath.Join(dir, "strake.toml"), "TMPDIR="+dir),
		rename: strings.NewReplacer("/mnt/", dir+"/mnt/", "demo", fmt.Sprintf("readme-%d", os.Getpid())),
	}
}

func (s *session) command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-e", "-c", s.rename.Replace(script))
	cmd.Dir, cmd.Env, cmd.WaitDelay = s.dir, s.env, time.Second
	return cmd
}

// mustPrint runs a script, which must succeed and print want.
func (s *session) mustPrint(t *testing.T, script, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), blockTimeout)
	defer cancel()
	out, err := s.command(ctx, script).CombinedOutput()
	if err != nil || !strings.Contains(string(out), want) {
		t.Fatalf("%s\ngot %v, want success and %q in the output:\n%s", script, err, want, out)
	}
	t.Logf("%s\n%s", script, out)
}

// startCell runs the script until the test ends, and returns when it reports that the cell is up.
func (s *session) startCell(t *testing.T, script string) {
	t.Helper()
	output, w, err := os.Pipe()
	check(t, err)
	cmd := s.command(context.Background(), script)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = w, w, &syscall.SysProcAttr{Setpgid: true}
	check(t, errors.Join(cmd.Start(), w.Close()))
	t.Cleanup(func() {
		check(t, syscall.Kill(-cmd.Process.Pid, syscall.SIGINT)) // Ctrl-C
		rest, _ := io.ReadAll(output)
		if err := errors.Join(cmd.Wait(), output.Close()); err != nil {
			t.Errorf("after Ctrl-C: %v\n%s", err, rest)
		}
	})
	for lines := bufio.NewScanner(output); lines.Scan(); {
		if t.Log(lines.Text()); strings.Contains(lines.Text(), "cell is up") {
			return
		}
	}
	t.Fatalf("%sended before the cell was up", script)
}

// mountVolume runs the block that attaches, formats and mounts the volume.
func (s *session) mountVolume(t *testing.T, script string) {
	if _, err := attach.Local(nil).Driver(""); err != nil {
		skiptest.Missing(t, "the README's block that mounts a volume: %v", err)
	}
	if _, err := exec.LookPath("mkfs.ext4"); err != nil {
		skiptest.Missing(t, "the README's block that mounts a volume: %v", err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := s.command(context.Background(), "umount /mnt/demo || true; bin/strake detach demo").CombinedOutput()
			t.Logf("cleanup: %s", out)
		}
	})
	s.mustPrint(t, script, "README.md")
}
