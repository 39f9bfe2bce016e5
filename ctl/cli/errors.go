package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"strake/client"
	"strake/internal/errs"
)

// usageError marks an error as wrong usage, which exits with code 2.
type usageError struct{ error }

// Unwrap returns the cause.
func (u usageError) Unwrap() error { return u.error }

// Usage marks err as wrong usage.
func Usage(err error) error { return usageError{err} }

// Usagef returns a formatted usage error.
func Usagef(format string, args ...any) error {
	return usageError{errs.New(errs.InvalidArgument, "", format, args...)}
}

// InvalidAsUsage marks an invalid argument as wrong usage. It is for checks that look at
// nothing but the command line.
func InvalidAsUsage(err error) error {
	if errs.KindOf(err) != errs.InvalidArgument {
		return err
	}
	return usageError{err}
}

// isUsage reports whether an error is wrong usage: it is marked so, or it is cobra's own error
// from before the command began.
func (a *App) isUsage(err error) bool {
	var u usageError
	var typed *errs.Error
	return errors.As(err, &u) || !a.began && !errors.As(err, &typed)
}

// asUsage gives a usage error the kind InvalidArgument, and a hint if it has none.
func asUsage(err error, command string) error {
	hint := errs.HintOf(err)
	if hint == "" {
		hint = command + " --help"
	}
	return errs.As(err, errs.InvalidArgument, "").(*errs.Error).WithHint("%s", hint)
}

// TakeOverHint adds a hint to a LeaseHeld error that --force takes the volume from the other writer.
func TakeOverHint(err error, command string) error {
	if errs.KindOf(err) != errs.LeaseHeld {
		return err
	}
	return errs.As(err, errs.LeaseHeld, "").(*errs.Error).
		WithHint("%s\nor take it over: strake %s --force", cmp.Or(errs.HintOf(err), "wait"), command)
}

// Waiting prints on stderr what the command is waiting for, as text or as one line of JSON. It does not run
// on the command's goroutine.
func (a *App) Waiting(w client.Waiting) {
	if a.JSON() {
		_ = json.NewEncoder(a.Err).Encode(map[string]any{"waiting": map[string]any{"for": w.Op, "seconds": int64(w.For.Seconds()), "reason": w.Reason}})
		return
	}
	a.bars.line(a.Err, fmt.Sprintf("strake: %s has waited for %d s: %s", w.Op, int64(w.For.Seconds()), w.Reason))
}

// PrintError writes an error to stderr, as text or as one line of JSON.
func (a *App) PrintError(err error, asJSON bool) {
	kind, message, hint := errs.KindOf(err), HideTokens(err.Error()), HideTokens(errs.HintOf(err))
	if kind == errs.Version && hint == "" && strings.Contains(message, "unknown method") {
		hint = "the servers run an older release, which lacks this; upgrade them first"
	}
	if asJSON {
		var f errs.JSON
		f.Error.Kind, f.Error.Message, f.Error.Hint = kind.String(), message, hint
		_ = json.NewEncoder(a.Err).Encode(f)
		return
	}
	fmt.Fprintf(a.Err, "strake: %s\n", message)
	if hint != "" {
		Hanging(a.Err, "  try: ", hint)
	}
}

var joinToken = regexp.MustCompile(`(?i)(strake1_)[\w-]+`)

// HideTokens masks the join tokens in a text, such as an error that quotes a misplaced argument.
func HideTokens(text string) string { return joinToken.ReplaceAllString(text, "${1}***") }
