package mounthelper

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"strake/internal/errs"
	"strake/node/executable"
)

// The exit codes that mount(8) documents, and passes on.
const (
	exitUsage  = 1
	exitFailed = 32
)

// IsName reports whether a program's name is one of the helper's. fuse.strake is the type that the
// mount table shows.
func IsName(program string) bool {
	name := filepath.Base(program)
	return name == "mount.strake" || name == "mount.fuse.strake"
}

// Main runs the helper, and returns its exit code.
func Main(args []string, stdout, stderr io.Writer) int {
	r, err := parse(args)
	if err != nil {
		return fail(stderr, err, exitUsage)
	}
	if r.help {
		fmt.Fprintln(stdout, help)
		return 0
	}
	for _, warning := range r.warnings {
		fmt.Fprintln(stderr, "mount.strake: warning:", warning)
	}
	if !r.verbose {
		stdout = io.Discard
	}
	if filepath.IsAbs(r.source) {
		r.source, err = originalSource(r.source)
		if err != nil {
			return fail(stderr, err, exitUsage)
		}
		if isMounted(r.source, r.dir) {
			fmt.Fprintf(stderr, "mount.strake: %s is already mounted on %s, and stays as it is\n", r.source, r.dir)
			return 0
		}
	}
	fmt.Fprintln(stdout, "mount.strake: strake", strings.Join(r.arguments(), " "))
	if r.fake {
		return 0
	}
	return r.mount(stdout, stderr)
}

// mount runs `strake mount`, which prints its own errors, and stops it after the timeout or a signal.
func (r *request) mount(stdout, stderr io.Writer) int {
	program, err := os.Executable()
	if err == nil && IsName(program) {
		err = invalid("%s must be a symbolic link to the strake program", program)
	}
	if err != nil {
		return fail(stderr, err, exitFailed)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, executable.Own(), r.arguments()...)
	cmd.Args[0] = program
	if scope := scopeCommand(ctx); scope != nil {
		cmd = exec.CommandContext(ctx, scope[0], slices.Concat(scope[1:], cmd.Args)...)
	}
	cmd.Env, cmd.Stdout, cmd.Stderr = environment(), stdout, stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	err = cmd.Run()
	switch code := cmd.ProcessState.ExitCode(); {
	case ctx.Err() == context.DeadlineExceeded && err != nil:
		return fail(stderr, errs.New(errs.Deadline, "mount "+r.source, "timed out after %v", r.timeout).
			WithHint("check `strake status`, or allow more time with the option mount-timeout"), exitFailed)
	case err == nil:
		return 0
	case code <= 0: // The command has not reported this.
		return fail(stderr, errs.Wrap(err, "run %s", program), exitFailed)
	}
	return exitFailed
}

// environment adds HOME, which systemd and autofs leave out. The mount's log is there, and its
// credentials may be.
func environment() []string {
	env := os.Environ()
	if account, err := user.LookupId(fmt.Sprint(os.Geteuid())); err == nil && os.Getenv("HOME") == "" {
		env = append(env, "HOME="+account.HomeDir)
	}
	return env
}

func fail(stderr io.Writer, err error, code int) int {
	fmt.Fprintln(stderr, "mount.strake:", err)
	if hint := errs.HintOf(err); hint != "" {
		fmt.Fprintln(stderr, "  try:", hint)
	}
	return code
}
