package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"strake/internal/task"
)

// JSON reports whether the output format is JSON.
func (a *App) JSON() bool { return a.Format == "json" }

// Print writes v as JSON, or calls text for human-readable output. It fails if the output can't be written.
func (a *App) Print(v any, text func(w io.Writer)) error {
	if !a.JSON() {
		text(a.Out)
		return a.OutputErr()
	}
	if notices := a.notices.Load(); notices != nil {
		v = withWarnings(v, notices.Texts())
	}
	e := json.NewEncoder(a.Out)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// withWarnings adds texts to the list "warnings" of a result. A result that cannot have such a list stays as it is.
func withWarnings(result any, texts []string) any {
	if len(texts) == 0 {
		return result
	}
	var fields map[string]json.RawMessage
	var own struct{ Warnings []string }
	encoded, err := json.Marshal(result)
	err = errors.Join(err, json.Unmarshal(encoded, &fields), json.Unmarshal(encoded, &own))
	if err != nil || fields == nil {
		return result
	}
	fields["warnings"], _ = json.Marshal(append(own.Warnings, texts...)) // Encoding strings cannot fail.
	return fields
}

// Logger is the daemons' log on stderr: text, or JSON with -o json.
func (a *App) Logger() *slog.Logger {
	if a.JSON() {
		return slog.New(slog.NewJSONHandler(a.Err, nil))
	}
	return slog.New(slog.NewTextHandler(a.Err, nil))
}

// Table writes rows in aligned columns under a header.
func Table(w io.Writer, header []string, rows [][]string) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, strings.Join(header, "\t"))
	for _, r := range rows {
		fmt.Fprintln(t, strings.Join(r, "\t"))
	}
	t.Flush()
}

// Pairs writes name and value lines, aligned; lines without a value are left out.
func Pairs(w io.Writer, lines [][2]string) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, l := range lines {
		if l[1] != "" {
			fmt.Fprintf(t, "%s\t%s\n", l[0], l[1])
		}
	}
	t.Flush()
}

// Hanging writes lead followed by text, with a hanging indent: later lines are aligned with the text's
// first line.
func Hanging(w io.Writer, lead, text string) {
	fmt.Fprintln(w, lead+strings.ReplaceAll(text, "\n", "\n"+strings.Repeat(" ", len(lead))))
}

// OrEmpty turns a nil list into an empty one, so that JSON has [] and not null.
func OrEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// stdout is the standard output that Main was given.
func (a *App) stdout() io.Writer {
	if s, ok := a.Out.(*sink); ok {
		return s.to
	}
	return a.Out
}

// Infof writes a line of progress to stderr, unless the output is for machines.
func (a *App) Infof(format string, args ...any) {
	if !a.JSON() {
		fmt.Fprintf(a.Err, format+"\n", args...)
	}
}

// Warnf prints a warning on standard error, unless the output is JSON.
func (a *App) Warnf(format string, args ...any) { a.Infof("warning: "+format, args...) }

// PrintWarnings prints each warning as a paragraph.
func PrintWarnings(w io.Writer, warnings []string) {
	for _, text := range warnings {
		fmt.Fprintln(w)
		Hanging(w, "warning: ", text)
	}
}

// followPause is the interval at which Follow polls for new items.
const followPause = time.Second

// Follow prints a list, and then polls next for new items. It returns nil when ctx is canceled. With JSON,
// each item takes one line.
func Follow[T any](ctx context.Context, a *App, list []T, text func(T), next func(last []T) ([]T, error)) (err error) {
	for {
		for _, item := range list {
			if !a.JSON() {
				text(item)
			} else if err := json.NewEncoder(a.Out).Encode(item); err != nil {
				return err
			}
		}
		if a.OutputErr() != nil || task.Real.Sleep(ctx, followPause) != nil {
			return a.OutputErr()
		}
		if list, err = next(list); err != nil && ctx.Err() == nil {
			return err
		}
	}
}

// forConcurrentUse returns a writer that a command's progress line and its client's log can share.
// An *os.File is already safe for concurrent use, and must not be wrapped, so that a terminal can be detected.
func forConcurrentUse(w io.Writer) io.Writer {
	if _, isFile := w.(*os.File); isFile {
		return w
	}
	return &lockedWriter{to: w}
}

type lockedWriter struct {
	mu sync.Mutex
	to io.Writer
}

func (w *lockedWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.to.Write(p)
}
