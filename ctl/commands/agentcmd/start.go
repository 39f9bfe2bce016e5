package agentcmd

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/node/agent"
	"strake/proto/agent/agentclient"
)

// privateIdleTimeout is how long a private agent outlives its last connection.
const privateIdleTimeout = 5 * time.Second

func (a *app) startCommand() *cobra.Command {
	return &cobra.Command{
		Use: "start", Short: "start your own agent in the background, unless it is running", Args: cli.ExactArgs(0),
		Long: `Print the socket of your own agent for the cell, starting one in the background if none is
running. That agent has no cache, and exits 5 s after its last connection closes.
The Python and C libraries run this command when the node has no agent.

Each Slurm step, and each value of STRAKE_AGENT_OWNER, gets a separate agent. The libraries
set that variable, so that no program depends on an agent that another one has started.`,
		Example: "  strake agent start --cell 10.0.0.1:7400",
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.start(cmd.Context()) },
	}
}

func (a *app) start(ctx context.Context) error {
	shared, err := agentclient.PrivateSocket(a.Config.Cell)
	socket := scopedSocket(shared)
	switch {
	case err != nil:
		return err
	case a.Tracing():
		return cli.Usagef("--trace needs an agent that keeps running: use `strake agent serve`")
	case cli.InBackground():
		return a.servePrivate(ctx, socket)
	case socket != shared && hasPersistentAgent(ctx, shared):
		return a.printSocket(shared)
	case agent.Listening(socket):
		return a.printSocket(socket)
	}
	return a.StartBackground(ctx)
}

// scopedSocket returns the socket of a private agent for the calling program and Slurm step.
// An agent stays in the cgroup of the program that started it, and is killed with it.
func scopedSocket(shared string) string {
	owner, step := os.Getenv("STRAKE_AGENT_OWNER"), os.Getenv("SLURM_STEP_ID")
	if owner == "" && step == "" {
		return shared
	}
	namespace, _ := os.Readlink("/proc/self/ns/pid") // the libraries name an owner by its PID
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", shared, owner, step, namespace))
	return filepath.Join(filepath.Dir(shared), fmt.Sprintf("agent-%x.sock", sum[:6]))
}

// hasPersistentAgent reports whether the agent at socket answers and is not private. A user has then started it
// explicitly, for example with `strake dev`.
func hasPersistentAgent(ctx context.Context, socket string) bool {
	conn, err := agentclient.Dial(ctx, agentclient.Options{Socket: socket, Job: "strake-cli"})
	if err != nil {
		return false
	}
	defer conn.Close()
	return !conn.Agent.Private
}

func (a *app) printSocket(socket string) error {
	return a.Print(map[string]string{"socket": socket}, func(w io.Writer) { fmt.Fprintln(w, socket) })
}

// servePrivate is the background process of `agent start`. All private agents of a user
// write their warnings to one log.
func (a *app) servePrivate(ctx context.Context, socket string) error {
	cfg := a.agentConfig(slog.New(slog.NewTextHandler(a.Err, &slog.HandlerOptions{Level: slog.LevelWarn})))
	cfg.Socket, cfg.IdleTimeout = socket, privateIdleTimeout
	announce := func() error {
		return errors.Join(a.printSocket(socket), cli.AnnounceReady(filepath.Join(filepath.Dir(socket), "agent.log")))
	}
	server, err := agent.Start(ctx, cfg)
	if errors.Is(err, errs.Busy) {
		return announce() // another process started one at the same time
	}
	if err != nil {
		return err
	}
	if err = announce(); err == nil {
		select {
		case <-ctx.Done():
		case <-server.Idle():
		}
	}
	return errors.Join(err, server.Close())
}
