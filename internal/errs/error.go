package errs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
)

// Error is a typed error.
type Error struct {
	Op      string // what was being done, with identity and place: `read shard 7/3 at 8192`
	Kind    Kind
	Message string // what was refused and why; may be empty if Cause explains it
	Hint    string // what to do; may be empty
	Leader  string // with NotLeader: the leader's address, empty when unknown
	Cause   error

	reason Reason // set by Reason.Mark; usually empty
}

// New creates a typed error. The message says what was refused and why.
func New(kind Kind, op, format string, args ...any) *Error {
	return &Error{Op: op, Kind: kind, Message: fmt.Sprintf(format, args...)}
}

// WithHint adds advice: what the caller can do about it.
func (e *Error) WithHint(format string, args ...any) *Error {
	e.Hint = fmt.Sprintf(format, args...)
	return e
}

// Wrap adds an operation to err and keeps its kind and hint, so that errors.As
// finds both on the outermost error. Wrap once per boundary. It returns nil for a nil err.
func Wrap(err error, op string, args ...any) error {
	if err == nil {
		return nil
	}
	return &Error{Op: fmt.Sprintf(op, args...), Kind: KindOf(err), Hint: HintOf(err), Cause: err}
}

// As wraps err with the given kind, which overrides its own, and keeps its hint.
func As(err error, kind Kind, op string, args ...any) error {
	if err == nil {
		return nil
	}
	return &Error{Op: fmt.Sprintf(op, args...), Kind: kind, Hint: HintOf(err), Cause: err}
}

// Error returns `op: message: cause`. If the cause repeats the operation, as when both ends of a connection name it,
// the operation appears only once.
func (e *Error) Error() string {
	s := e.Op
	add := func(t string) {
		if t == "" {
			return
		}
		if s != "" {
			s += ": "
		}
		s += t
	}
	add(e.Message)
	if e.Cause != nil {
		cause := e.Cause.Error()
		if e.Message == "" {
			s, cause = dedupeOp(s, cause)
		}
		add(cause)
	}
	if e.Message == "" && e.Cause == nil {
		add(e.Kind.String())
	}
	return s
}

// dedupeOp removes a duplicate operation. If op and the operation at the start of cause are equal, or one
// is a prefix of the other, it keeps the more specific: `open volume x` and `open volume: there is none`
// keep the former.
func dedupeOp(op, cause string) (string, string) {
	inner, rest, found := strings.Cut(cause, ": ")
	switch {
	case !found || op == "" || inner == "":
		return op, cause
	case op == inner || strings.HasPrefix(op, inner+" "):
		return op, rest
	case strings.HasPrefix(inner, op+" "):
		return "", cause
	}
	return op, cause
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Cause }

// Is matches the error's own kind and reason, and the error of package io/fs that means the same.
func (e *Error) Is(target error) bool {
	switch target := target.(type) {
	case Kind:
		return target == e.Kind
	case Reason:
		return target == e.reason
	}
	switch target {
	case fs.ErrNotExist:
		return e.Kind == NotFound || e.reason == UnknownName
	case fs.ErrExist:
		return e.Kind == AlreadyExists
	case fs.ErrPermission:
		return e.Kind == PermissionDenied
	case fs.ErrClosed:
		return e.Kind == Closed
	case fs.ErrInvalid:
		return e.Kind == InvalidArgument
	}
	return false
}

// KindOf returns the kind of the outermost typed error in err's chain. It returns Internal for an error
// without one, and OK for nil.
func KindOf(err error) Kind {
	if err == nil {
		return OK // avoids the allocations below, because hot paths call this for every result
	}
	var e *Error
	var k Kind
	switch {
	case errors.As(err, &e):
		return e.Kind
	case errors.As(err, &k):
		return k
	case errors.Is(err, context.Canceled):
		return Canceled
	case errors.Is(err, context.DeadlineExceeded):
		return Deadline
	}
	return Internal
}

// HintOf returns the first hint in err's tree, in the order in which errors.As searches it.
func HintOf(err error) string {
	for err != nil {
		if e, ok := err.(*Error); ok && e.Hint != "" {
			return e.Hint
		}
		if joined, ok := err.(interface{ Unwrap() []error }); ok {
			return firstHint(joined.Unwrap())
		}
		err = errors.Unwrap(err)
	}
	return ""
}

func firstHint(all []error) string {
	for _, err := range all {
		if hint := HintOf(err); hint != "" {
			return hint
		}
	}
	return ""
}

// EmergencyAdvice begins the last part of the hint for a write that has no space.
const EmergencyAdvice = "to delete files and run fstrim, an administrator first runs: "
