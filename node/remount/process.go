package remount

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"strake/files/fusemount"
	"strake/internal/errs"
)

// roleVariable holds the instructions for a process that a mount has started.
const roleVariable = "_STRAKE_MOUNT_ROLE"

type role string

const (
	first     role = ""
	trial     role = "trial"
	successor role = "successor"
	standby   role = "standby"
)

// startupParams are what a mount passes to a process that it starts. Their encoding is a stable
// format: later releases must read what this one has written.
type startupParams struct {
	Role role `json:"role"`
	// Content identifies what is mounted, and Device the mount itself.
	Content string `json:"content"`
	Device  string `json:"device"`
	// WorkDir is where the command was started, for the relative paths in its arguments and its environment.
	WorkDir string `json:"work_dir"`
	// Peer is the process ID of a standby's mount, or that of a successor's standby.
	Peer int `json:"peer,omitempty"`

	// The rest are descriptors.
	Connection []int `json:"connection,omitempty"`
	// Lifeline is a pipe that closes when the mount's process exits. A standby holds the read end, and a
	// successor the write end.
	Lifeline int `json:"lifeline,omitempty"`
	// Requester is the socket of the command that waits for a successor.
	Requester int `json:"requester,omitempty"`
}

// ErrDone says that the process has done its part without serving the mount, and should exit.
var ErrDone = errors.New("the process is no longer needed")

// Options configure Join.
type Options struct {
	Logger  *slog.Logger
	Version string
	// Log returns the file to which a mount in the background logs. Only background mounts have a standby.
	// For any other mount, Log is nil.
	Log func() string
	// StandbyEnv has further variables for a standby.
	StandbyEnv []string
}

// Process is this process's part in a mount.
type Process struct {
	// Connection is for the mount. It is nil in a trial.
	Connection *fusemount.Connection
	// Format returns the current format of a mounted file system. It is nil for other mounts, and must be set before Keep.
	Format func(context.Context) (int, error)

	options Options
	params  startupParams
	// serving is closed when the process serves the mount.
	serving chan struct{}
	// tasks keep a standby running and answer commands, until cancel ends tasksCtx.
	tasks    sync.WaitGroup
	tasksCtx context.Context
	cancel   context.CancelFunc

	// replacing is held while the standby or the process itself is being replaced, and guards the field below.
	replacing sync.Mutex
	standby   *child // nil while there is none
}

// Join finds the role of the process. In a standby, it returns when the mount's process has crashed, or with ErrDone when ctx ends.
func Join(ctx context.Context, o Options) (*Process, error) {
	p := &Process{options: o, serving: make(chan struct{})}
	if text := os.Getenv(roleVariable); text != "" {
		if err := errors.Join(os.Unsetenv(roleVariable), json.Unmarshal([]byte(text), &p.params)); err != nil {
			return nil, errs.As(err, errs.Version, "read %s", roleVariable)
		}
	}
	for _, fd := range append([]int{p.params.Lifeline, p.params.Requester}, p.params.Connection...) {
		if fd > unix.Stderr {
			unix.CloseOnExec(fd)
		}
	}
	var err error
	switch p.params.Role {
	case first:
		p.params.WorkDir, _ = os.Getwd() // Without one, only absolute paths can have worked.
		p.Connection, err = fusemount.NewConnection()
	case trial:
		err = checkMountRelease(ctx)
	case successor:
		p.Connection, err = fusemount.Inherit(p.params.Connection)
	case standby:
		err = p.standBy(ctx)
	}
	return p, err
}

// First reports whether this process creates the mount. For any other process the mount already exists, and
// no user waits for the process's output.
func (p *Process) First() bool { return p.params.Role == first }

// TakesOver reports whether programs are waiting for this process to serve them.
func (p *Process) TakesOver() bool { return p.params.Role == successor || p.params.Role == standby }

// Verify takes the ID of the content that the process has opened, and must be called before serving it. The
// kernel keeps its cached names and pages, so a mount can never switch to different content. A trial that
// passes gets ErrDone.
func (p *Process) Verify(content string) error {
	switch {
	case p.First():
		p.params.Content = content
	case content != p.params.Content:
		return errs.New(errs.Conflict, "", "the name now stands for something else than what is mounted").WithHint("unmount it, and mount it again")
	case p.params.Role == trial:
		fmt.Println(`{"uncommitted_writes":true}`) // Without this, a mount of release 0.6.0 does not pass on uncommitted writes.
		return ErrDone
	}
	return nil
}

// Content returns what the mount's first process has given to Verify.
func (p *Process) Content() string { return p.params.Content }

// KeepWaiting protects a mount as soon as the process has taken it over, without waiting for the cell,
// which may be down. Keep continues the protection. The caller must call stop in any case.
func (p *Process) KeepWaiting(ctx context.Context) (stop func()) {
	tasksCtx, cancel := context.WithCancel(ctx)
	p.tasksCtx, p.cancel = tasksCtx, cancel
	if p.params.Role == successor { // It still has its former standby, which takes over if this program fails.
		p.tasks.Go(func() { p.confirm(tasksCtx) })
	} else {
		p.protect()
	}
	p.answerCommands()
	return func() {
		p.stop()
		if p.params.Role == successor && !p.Serves() && ctx.Err() != nil {
			p.stopFormerStandby()
		}
	}
}

// Keep protects a mount that is serving, until stop is called.
func (p *Process) Keep(ctx context.Context) (stop func()) {
	switch p.params.Role {
	case first:
		p.tasksCtx, p.cancel = context.WithCancel(ctx)
		p.params.Device = deviceOf(p.Connection.Dir())
		p.protect()
		p.answerCommands()
	case successor:
		p.stopFormerStandby()
		p.protect()
	}
	if p.TakesOver() && p.options.Log != nil {
		_ = os.Chdir("/") // The working directory must not keep a file system busy.
	}
	close(p.serving)
	return p.stop
}

// Serves reports whether Keep has been called.
func (p *Process) Serves() bool {
	select {
	case <-p.serving:
		return true
	default:
		return false
	}
}

// protect keeps a standby running, if the mount is in the background.
func (p *Process) protect() {
	if p.options.Log != nil {
		running := p.replaceStandby()
		p.tasks.Go(func() { p.keepStandby(p.tasksCtx, running) })
	}
}

func (p *Process) answerCommands() {
	listener := p.listen()
	p.tasks.Go(func() { p.serveRequests(p.tasksCtx, listener) })
}

func (p *Process) stop() {
	p.cancel()
	p.tasks.Wait()
}

// paramsFor returns the parameters for another process, without its descriptors.
func (p *Process) paramsFor(r role) startupParams {
	return startupParams{Role: r, Content: p.params.Content, Device: p.params.Device, WorkDir: p.params.WorkDir}
}

// environment returns the environment for a process with the given parameters. At startup, the program searches
// some directories for credentials, and one of its libraries searches for Go's sources. Variables that
// point into the mount are replaced with a nonexistent path, because the first process did not see the
// mount's files there either.
func (p *Process) environment(o startupParams) []string {
	const nowhere = "/proc/nonexistent" // Not even root can create it.
	env := os.Environ()
	config, _ := os.UserConfigDir() // Without one, no process looks there.
	for name, dir := range map[string]string{"HOME": os.Getenv("HOME"), "XDG_CONFIG_HOME": config, "GOPATH": os.Getenv("GOPATH")} {
		if p.isOnMount(dir) {
			env = slices.DeleteFunc(env, func(entry string) bool { return strings.HasPrefix(entry, name+"=") })
			env = append(env, name+"="+nowhere)
		}
	}
	text, _ := json.Marshal(o) // Marshaling these types cannot fail.
	return append(env, roleVariable+"="+string(text))
}

// isOnMount reports whether resolving a path passes through the mount.
func (p *Process) isOnMount(path string) bool { return fusemount.PassesThrough(path, p.params.Device) }

// workDir returns the directory in which another process should start. It must not be inside the mount,
// because at that moment there may be no process that serves the mount.
func (p *Process) workDir() string {
	dir := p.params.WorkDir
	if dir == "" || p.isOnMount(dir) {
		return "/"
	}
	if _, err := os.Stat(dir); err != nil {
		return "/"
	}
	return dir
}
