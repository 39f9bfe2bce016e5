package container

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
)

// label marks every Docker object that this package creates. Its value is the PID of the owning process.
const label = "strake-e2e"

// Engine is this process's handle on Docker. It is safe for concurrent use.
type Engine struct {
	prefix string
	cells  atomic.Int32
}

// Open checks that Docker is available, and removes the objects that dead processes left behind. If Docker is
// unavailable, the error says why.
func Open(ctx context.Context) (*Engine, error) {
	e := &Engine{prefix: fmt.Sprintf("%s-%d", label, os.Getpid())}
	if _, err := e.docker(ctx, "version", "--format", "{{.Server.Version}}"); err != nil {
		return nil, err
	}
	return e, e.sweep(ctx, func(pid int) bool { return pid != os.Getpid() && syscall.Kill(pid, 0) == syscall.ESRCH })
}

// Close removes all Docker objects that this process created.
func (e *Engine) Close(ctx context.Context) error {
	return e.sweep(ctx, func(pid int) bool { return pid == os.Getpid() })
}

// sweep removes the Docker objects of the processes for which gone returns true.
func (e *Engine) sweep(ctx context.Context, gone func(pid int) bool) error {
	for _, kind := range []struct {
		list, remove []string
	}{
		{[]string{"ps", "-aq", "--filter", "label=" + label}, []string{"rm", "-fv"}},
		{[]string{"network", "ls", "-q", "--filter", "label=" + label}, []string{"network", "rm"}},
		{[]string{"volume", "ls", "-q", "--filter", "label=" + label}, []string{"volume", "rm"}},
		{[]string{"images", "-q", "--filter", "label=" + label}, []string{"rmi", "-f"}},
	} {
		out, err := e.docker(ctx, kind.list...)
		if err != nil {
			return err
		}
		for _, id := range strings.Fields(out) {
			owner, err := e.docker(ctx, "inspect", "--format", `{{with .Config}}{{index .Labels "`+label+`"}}{{end}}`, id)
			if err != nil || owner == "" {
				owner, _ = e.docker(ctx, "inspect", "--format", `{{index .Labels "`+label+`"}}`, id)
			}
			if pid, err := strconv.Atoi(owner); err == nil && gone(pid) {
				_, _ = e.docker(ctx, append(kind.remove, id)...) // an image may be listed twice
			}
		}
	}
	return nil
}

// label returns the options that mark an object as owned by this process.
func (e *Engine) label() []string {
	return []string{"--label", label + "=" + strconv.Itoa(os.Getpid())}
}

// docker runs one docker command and returns its trimmed output.
func (e *Engine) docker(ctx context.Context, args ...string) (string, error) {
	var bad strings.Builder
	cmd := exec.CommandContext(ctx, "docker", args...)
	cmd.Stderr = &bad
	out, err := cmd.Output()
	if err != nil {
		return strings.TrimSpace(string(out)), fmt.Errorf("docker %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(bad.String()))
	}
	return strings.TrimSpace(string(out)), nil
}
