package benchcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/internal/errs"
)

// withTLSFlag adds --tls to a command that starts a temporary cell.
func (a *app) withTLSFlag(c *cobra.Command) *cobra.Command {
	useTLS := c.Flags().Bool("tls", false, "give the temporary cell TLS, as a real cell has")
	run := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if !*useTLS {
			return run(cmd, args)
		}
		if cmd.Flags().Changed("cell") {
			return cli.Usagef("--tls is only for a temporary cell; with --cell, the credentials decide whether TLS is used")
		}
		dir, err := os.MkdirTemp("", "strake-bench-credentials-")
		if err != nil {
			return errs.As(err, errs.Unavailable, "make a directory for the credentials")
		}
		defer func() { err = cmp.Or(err, os.RemoveAll(dir)) }()
		if err := createCA(cmd.Context(), dir); err != nil {
			return errs.As(err, errs.Unavailable, "create a CA for the temporary cell")
		}
		a.temporaryCredentials = dir
		return run(cmd, args)
	}
	return c
}

// createCA fills a directory with credentials for the servers and for an administrator.
func createCA(ctx context.Context, dir string) error {
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	output, err := exec.CommandContext(ctx, binary, "ca", "init", "--credentials", dir, "--config", os.DevNull).CombinedOutput()
	if err != nil && len(output) > 0 {
		return errors.New(string(bytes.TrimSpace(output)))
	}
	return err
}
