package kv

import (
	"bufio"
	"bytes"
	"context"
	"os"
	"os/exec"
	"syscall"

	"strake/internal/errs"
)

// mount mounts the cache in a process of its own, which ends with this one.
func mount(ctx context.Context, binary, cell string) (dir string, unmount func(), err error) {
	if dir, err = os.MkdirTemp("", "strake-kv-"); err != nil {
		return "", nil, errs.As(err, errs.Unavailable, "make a mount point")
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, binary, "mount", "--foreground", "--output=text", "--cell="+cell, name, dir)
	cmd.Stderr, cmd.SysProcAttr = &stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM, Setpgid: true}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		if _, err = bufio.NewReader(stdout).ReadString('\n'); err != nil { // it prints a line once the mount works
			_ = cmd.Wait() // stderr has the cause
		}
	}
	if err != nil {
		_ = os.Remove(dir) // it is empty
		return "", nil, errs.New(errs.Unavailable, "mount the cache", "%v: %s", err, bytes.TrimSpace(stderr.Bytes()))
	}
	return dir, func() {
		_ = cmd.Cancel() // it may have ended
		_ = cmd.Wait()
		_ = os.Remove(dir)
	}, nil
}
