package cli

import (
	"context"
	"encoding/json"
	"io"
	"slices"
	"sync"

	"strake/ctl/hostio"
)

// NewNotes returns an empty list of notes.
func (a *App) NewNotes() *Notes { return &Notes{app: a} }

// Notes prints warnings on stderr and keeps them for the JSON result. Safe for concurrent use.
type Notes struct {
	app *App

	mu   sync.Mutex
	list []string // guarded by mu
}

func (n *Notes) Add(text string) {
	n.mu.Lock()
	n.list = append(n.list, text)
	n.mu.Unlock()
	if n.app.JSON() {
		_ = json.NewEncoder(n.app.Err).Encode(map[string]string{"note": text}) // the result repeats it
		return
	}
	n.app.bars.line(n.app.Err, "strake: note: "+text)
}

func (n *Notes) All() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.list)
}

// WithTarget opens the target of a copy and runs f. While f runs, messages are kept out of the data. If the
// target is standard error, they go to standard output. If the target is both streams, they are discarded.
func (a *App) WithTarget(ctx context.Context, path string, overwrite bool, n *Notes, f func(*hostio.Target) error) error {
	return a.WithTargetOptions(ctx, path, hostio.TargetOptions{Note: n.Add, Overwrite: overwrite}, f)
}

// WithTargetOptions is WithTarget with options. It sets their Stdout.
func (a *App) WithTargetOptions(ctx context.Context, path string, o hostio.TargetOptions, f func(*hostio.Target) error) error {
	o.Stdout = a.stdout()
	to, err := hostio.OpenTarget(path, o)
	if err != nil {
		return err
	}
	defer to.Abort()
	defer context.AfterFunc(ctx, to.RemoveTemporary)() // f may be blocked when the process exits
	if stderr := a.Err; to.Shares(stderr) {
		defer func() { a.Err = stderr }()
		a.Err = a.Out
		if to.IsStdout() {
			a.Err = io.Discard
		}
	}
	return f(to)
}

// PrintBeside is Print for a command that wrote data to a target. If that is standard output, the result goes
// to standard error, as one line if it is JSON.
func (a *App) PrintBeside(to *hostio.Target, v any, text func(io.Writer)) error {
	if !to.IsStdout() {
		return a.Print(v, text)
	}
	if a.JSON() {
		return json.NewEncoder(a.Err).Encode(v)
	}
	text(a.Err)
	return nil
}
