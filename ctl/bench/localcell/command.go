package localcell

import (
	"context"
	"errors"
	"os/exec"
	"strings"
)

// Command runs a program to completion. A non-zero exit code is not an error, and is returned in the result.
func Command(ctx context.Context, binary string, args ...string) (Result, error) {
	var out, bad strings.Builder
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Stdout, cmd.Stderr = &out, &bad
	err := cmd.Run()
	var exit *exec.ExitError
	if errors.As(err, &exit) && ctx.Err() == nil {
		err = nil
	}
	return Result{out.String(), bad.String(), cmd.ProcessState.ExitCode()}, err
}
