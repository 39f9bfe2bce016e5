package agentclient

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"strake/internal/errs"
	"strake/internal/identity/agentlogin"
	wire "strake/proto/agent"
)

// NodeSocket is where the agent that serves a whole node listens.
const NodeSocket = agentlogin.NodeSocket

// MaxSocketPath is the size of sun_path, less its terminator.
const MaxSocketPath = 107

// ErrNoAgent is in the chain of Dial's error if no running agent serves the cell.
var ErrNoAgent = errors.New("no agent is running")

// PrivateSocket returns the socket of this user's own agent for a cell, and creates its
// directory. Processes get different agents if they are in different network namespaces,
// where the same address may refer to another cell, or in different Slurm jobs, because the end of a job
// kills its agent.
func PrivateSocket(cell string) (string, error) {
	dir := filepath.Join(os.TempDir(), fmt.Sprintf("strake-%d", os.Geteuid()))
	namespace, _ := os.Readlink("/proc/self/ns/net") // without /proc, assume a single namespace
	cell = strings.ReplaceAll(strings.TrimSpace(cell), "localhost:", "127.0.0.1:")
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %q %q %q", wire.Version, cell, namespace, os.Getenv("SLURM_JOB_ID")))
	name := fmt.Sprintf("agent-%x.sock", sum[:6])
	if len(dir)+1+len(name) > MaxSocketPath {
		dir = filepath.Join("/tmp", filepath.Base(dir))
	}
	if err := PrivateDirectory(dir); err != nil {
		return "", errs.New(errs.Unavailable, "find a place for the agent's socket", "%v", err).WithHint("set TMPDIR to a directory of your own")
	}
	return filepath.Join(dir, name), nil
}

// PrivateDirectory creates a directory, or checks an existing one, that only this user can enter.
func PrivateDirectory(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return CheckPrivate(dir)
}

// CheckPrivate refuses a directory that another user made or can enter.
func CheckPrivate(dir string) error {
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok || !info.IsDir() || int(stat.Uid) != os.Geteuid() || info.Mode().Perm()&0o077 != 0 {
		return fmt.Errorf("%s must be a directory of user %d with mode 0700", dir, os.Geteuid())
	}
	return nil
}

// Find connects to the node's agent, or else to this user's own.
func Find(ctx context.Context, nodeSocket string, o Options) (*Conn, error) {
	conn, err := connect(ctx, nodeSocket, o)
	if err == nil {
		return conn, nil
	}
	reason := ""
	if !errors.Is(err, errs.Unavailable) {
		reason = fmt.Sprintf(" (the node's agent says: %v)", err)
	}
	if path, err := PrivateSocket(o.Cell); err == nil {
		if conn, err = connect(ctx, path, o); err == nil {
			if !o.SkipPrivate || !conn.Agent.Private {
				return conn, nil
			}
			_ = conn.Close()
		}
	}
	return nil, &errs.Error{Kind: errs.Unavailable, Cause: fmt.Errorf("%w for this cell%s", ErrNoAgent, reason),
		Hint: "start one with `strake agent serve`, or set STRAKE_AGENT to its socket"}
}
