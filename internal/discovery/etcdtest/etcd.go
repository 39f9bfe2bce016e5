// Package etcdtest runs a real etcd for tests, as a process on loopback. The server comes from a separate module
// (deploy/etcd) and is built once into Go's build cache.
package etcdtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"strake/internal/skiptest"
)

const (
	// These ports are below the ephemeral port range.
	firstPort = 16000
	lastPort  = 30000
	// readyTimeout bounds the wait for etcd to start.
	readyTimeout = 30 * time.Second
)

// Etcd is one etcd server. Its methods must be called from the test's goroutine.
type Etcd struct {
	Host string // the HOST:PORT that clients connect to

	t      testing.TB
	binary string
	dir    string
	args   []string
	cmd    *exec.Cmd
	ended  chan struct{}
	log    bytes.Buffer
}

// Start starts an etcd that is killed when the test ends. args are added to its command line, and scheme is the one
// that clients use, http or https. It skips the test under -short.
func Start(t testing.TB, scheme string, args ...string) *Etcd {
	t.Helper()
	skiptest.Long(t, "the first run downloads and builds etcd")
	binary, err := Binary(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	e := &Etcd{Host: freeHost(t), t: t, binary: binary, dir: t.TempDir()}
	peer := "http://" + freeHost(t)
	e.args = append([]string{"--name", "test", "--listen-client-urls", scheme + "://" + e.Host, "--advertise-client-urls", scheme + "://" + e.Host,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "test=" + peer,
		"--log-level", "warn", "--unsafe-no-fsync"}, args...)
	e.Restart()
	t.Cleanup(func() {
		e.Kill()
		if t.Failed() {
			t.Logf("etcd's log:\n%s", e.log.String())
		}
	})
	return e
}

// Binary builds the server, unless it is in Go's build cache, and returns its path.
func Binary(ctx context.Context) (string, error) { return build(ctx, "server") }

// Etcdctl is like Binary for etcd's command-line client, which the etcd image uses as its health check.
func Etcdctl(ctx context.Context) (string, error) { return build(ctx, "etcdctl") }

func build(ctx context.Context, tool string) (string, error) {
	root, err := moduleRoot()
	if err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, "go", "-C", filepath.Join(root, "deploy", "etcd"), "tool", "-n", tool)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	out, err := cmd.Output()
	if err != nil {
		var exit *exec.ExitError
		if errors.As(err, &exit) {
			err = fmt.Errorf("%w\n%s", err, exit.Stderr)
		}
		return "", fmt.Errorf("build etcd's %s: %w", tool, err)
	}
	return strings.TrimSpace(string(out)), nil
}

// moduleRoot returns the directory of strake's go.mod. It searches upwards from the working directory.
func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "deploy", "etcd", "go.mod")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("no deploy/etcd above the working directory")
}

// Restart starts or restarts the server, and waits until it accepts connections.
func (e *Etcd) Restart() {
	e.t.Helper()
	cmd := exec.Command(e.binary, append([]string{"--data-dir", e.dir}, e.args...)...)
	cmd.Stdout, cmd.Stderr = &e.log, &e.log
	if err := cmd.Start(); err != nil {
		e.t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait()
	}()
	e.cmd, e.ended = cmd, ended
	for deadline := time.Now().Add(readyTimeout); ; time.Sleep(20 * time.Millisecond) {
		c, err := net.DialTimeout("tcp", e.Host, time.Second)
		if err == nil {
			c.Close()
			return
		}
		if time.Now().After(deadline) {
			e.t.Fatalf("etcd does not answer: %v\n%s", err, e.log.String())
		}
	}
}

// Kill kills the server immediately.
func (e *Etcd) Kill() {
	_ = e.cmd.Process.Kill()
	<-e.ended
}

// Pause and Resume suspend and continue the process. Its connections stay open.
func (e *Etcd) Pause()  { _ = e.cmd.Process.Signal(syscall.SIGSTOP) }
func (e *Etcd) Resume() { _ = e.cmd.Process.Signal(syscall.SIGCONT) }

// Forget discards all data of a killed etcd.
func (e *Etcd) Forget() { e.dir = e.t.TempDir() }

// URL returns the address of a cell in this etcd.
func (e *Etcd) URL(cell string) string { return "etcd://" + e.Host + "/" + cell }

// freeHost returns a free address on loopback.
func freeHost(t testing.TB) string {
	t.Helper()
	for range 1000 {
		host := fmt.Sprintf("127.0.0.1:%d", firstPort+rand.IntN(lastPort-firstPort))
		if l, err := net.Listen("tcp", host); err == nil {
			l.Close()
			return host
		}
	}
	t.Fatal("no free port")
	return ""
}
