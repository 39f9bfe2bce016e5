package launcher

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"strake/internal/errs"
	"strake/node/executable"
	"strake/node/export/attach"
)

const (
	// stopTimeout is how long a command has to clean up after it is interrupted.
	stopTimeout = 10 * time.Second
	// resumeInterval is how often Resume looks for paused devices.
	resumeInterval = time.Second
)

// The verbs of a Request.
const (
	Attach  = "attach"
	Mount   = "mount"
	Upgrade = "upgrade"
)

// Request asks for a daemon, or for another program for the daemons. A launcher can be older than its node plugin, so fields keep
// their meaning, and unknown ones are ignored.
type Request struct {
	Verb     string `json:"verb"`
	Name     string `json:"name"`
	Class    string `json:"class,omitempty"`
	Job      string `json:"job,omitempty"`
	Driver   string `json:"driver,omitempty"`   // for Attach
	OnFull   string `json:"on_full,omitempty"`  // for Attach
	Dir      string `json:"dir,omitempty"`      // for Mount
	Prefetch bool   `json:"prefetch,omitempty"` // for Mount: also fill the node cache, in the background
	Tenant   string `json:"tenant,omitempty"`   // confines a direct connection to the cell
	Agent    string `json:"agent,omitempty"`    // the socket to use instead of the node's

	CacheNames time.Duration `json:"cache_names_ns,omitempty"` // for Mount
	ReadAhead  int64         `json:"read_ahead,omitempty"`     // for Mount

	// For Upgrade, Program supplies ProgramSize bytes.
	ProgramSize int64     `json:"program_size,omitempty"`
	Program     io.Reader `json:"-"`
}

// Launcher starts daemons.
type Launcher interface {
	// Launch returns when the device or mount works. The daemon outlives ctx.
	Launch(ctx context.Context, r Request) error
}

// Local starts daemons from this process.
type Local struct {
	Program string   // the strake binary
	Flags   []string // given to every command, to select the cell
	Logger  *slog.Logger
	Env     []string // added to this process's environment

	upgradable bool
}

// Self returns a launcher that runs this program with the global flags of cmd that select the cell.
func Self(cmd *cobra.Command, log *slog.Logger) Local {
	l := Local{Program: executable.Own(), Logger: log}
	cmd.InheritedFlags().VisitAll(func(f *pflag.Flag) {
		if f.Changed && f.Name != "output" && f.Name != "trace" {
			l.Flags = append(l.Flags, "--"+f.Name+"="+f.Value.String())
		}
	})
	return l
}

// Launch implements Launcher.
func (l Local) Launch(ctx context.Context, r Request) error {
	class, job := "--class="+r.Class, "--job="+r.Job
	if r.Tenant != "" {
		l.Env = slices.Concat(l.Env, []string{"STRAKE_TENANT=" + r.Tenant})
	}
	if r.Agent != "" {
		l.Env = slices.Concat(l.Env, []string{"STRAKE_AGENT=" + r.Agent})
	}
	switch r.Verb {
	case Attach:
		args := []string{class, job, "--driver=" + r.Driver}
		if r.OnFull != "" {
			args = append(args, "--on-full="+r.OnFull)
		}
		return l.run(ctx, "attach", append(args, "--", r.Name)...)
	case Mount:
		return l.mount(ctx, r, class, job)
	case Upgrade:
		return l.upgrade(ctx, r.Program)
	}
	return errs.New(errs.InvalidArgument, "launch a daemon", "unknown verb %q", r.Verb)
}

func (l Local) mount(ctx context.Context, r Request, classFlag, jobFlag string) error {
	args := []string{classFlag, jobFlag}
	if r.CacheNames > 0 {
		args = append(args, "--cache-names="+r.CacheNames.String())
	}
	if r.ReadAhead > 0 {
		args = append(args, "--read-ahead="+strconv.FormatInt(r.ReadAhead, 10))
	}
	program, _ := os.Stat(l.Program) // If that fails, so does the command.
	if err := l.run(ctx, "mount", append(args, "--", r.Name, r.Dir)...); err != nil {
		return err
	}
	l.catchUp(ctx, r.Dir, program)
	if r.Prefetch {
		go func() { // It ends by itself, and reads work without it.
			if err := l.run(context.WithoutCancel(ctx), "prefetch", classFlag, jobFlag, "--", r.Name); err != nil {
				l.Logger.Warn("prefetch failed", "dataset", r.Name, "err", err)
			}
		}()
	}
	return nil
}

// Command prepares a strake command that prints JSON, and is interrupted when ctx ends.
func (l Local) Command(ctx context.Context, verb string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, l.Program, slices.Concat([]string{verb, "--output=json"}, l.Flags, args)...)
	cmd.Env = append(os.Environ(), l.Env...)
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, stopTimeout
	return cmd
}

// run runs a strake command and returns its error with the original kind and hint.
func (l Local) run(ctx context.Context, verb string, args ...string) error {
	var stderr bytes.Buffer
	cmd := l.Command(ctx, verb, args...)
	cmd.Stderr = &stderr
	err := cmd.Run()
	if err == nil {
		return nil
	}
	for line := range bytes.Lines(stderr.Bytes()) {
		var reported errs.JSON
		if json.Unmarshal(line, &reported) == nil && reported.Error.Message != "" {
			return errorOf(reported)
		}
	}
	return errs.New(errs.Unavailable, "run strake "+verb, "%v: %s", err, bytes.TrimSpace(stderr.Bytes()))
}

func errorOf(reported errs.JSON) error {
	err := &errs.Error{Kind: errs.Unavailable, Message: reported.Error.Message, Hint: reported.Error.Hint}
	for kind := errs.InvalidArgument; kind <= errs.OutOfRange; kind++ {
		if kind.String() == reported.Error.Kind {
			err.Kind = kind
		}
	}
	return err
}

// Resume restarts the daemon of every paused device of host, until ctx ends.
func (l Local) Resume(ctx context.Context, host attach.Host) {
	for {
		devices, err := host.List()
		if err != nil {
			l.Logger.Warn("listing devices failed", "err", err)
		}
		for _, d := range devices {
			if d.State != attach.Paused {
				continue
			}
			if err := l.Launch(ctx, Request{Verb: Attach, Name: d.Name}); err != nil && ctx.Err() == nil {
				l.Logger.Warn("resuming a device failed", "volume", d.Name, "device", d.Device, "err", err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(resumeInterval):
		}
	}
}
