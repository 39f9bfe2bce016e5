package client

import "strake/internal/errs"

// Error is the type of the errors that this package returns. Use errors.As to
// read its fields:
//
//	Op      string // the operation that failed, such as "open volume train"
//	Kind    Kind   // the category of the failure
//	Message string // why it failed; empty if Cause explains it
//	Hint    string // what to do about it; may be empty, and is not part of Error()
//	Cause   error  // the underlying error, or nil
//	Leader  string // with ErrNotLeader, the leader's address if it is known
//
// An *Error has these methods:
//
//	Error() string                              // "op: message: cause"
//	Unwrap() error                              // returns Cause
//	Is(target error) bool                       // matches Kind, and its equivalent in package io/fs
//	WithHint(format string, args ...any) *Error // sets Hint
//
// io.EOF, a context's error and an error from the caller's own callback may be
// returned unwrapped. [KindOf] and [HintOf] accept any error.
type Error = typedError

// Kind is the category of an [Error]. A Kind is itself an error, so
// errors.Is(err, ErrNotFound) tests for it. Its String method returns the name
// that the command line prints, such as "not-found". Its Retryable method
// reports whether the same request may succeed later. Numbers and names never
// change; later releases may add kinds.
type Kind = errorKind

// KindOK is the Kind of a nil error.
const KindOK Kind = 0

// Kinds of errors that callers commonly handle.
const (
	ErrInvalidArgument  Kind = 1  // the request is invalid
	ErrNotFound         Kind = 2  // the named object does not exist
	ErrExists           Kind = 3  // the name is already in use
	ErrStaleEpoch       Kind = 5  // a newer writer has fenced this handle
	ErrLeaseHeld        Kind = 6  // another client is writing the volume; the message names it
	ErrLeaseLost        Kind = 7  // the session expired: reopen the volume
	ErrUnavailable      Kind = 8  // a server is unreachable: retry later
	ErrNoSpace          Kind = 9  // the cell is full, a quota is used up, or a reservation does not fit
	ErrCorrupt          Kind = 10 // data is corrupt beyond what parity can repair
	ErrDeadline         Kind = 14 // the operation timed out
	ErrCanceled         Kind = 26 // the caller canceled the context
	ErrReadOnly         Kind = 20 // the handle or snapshot is read-only
	ErrUndecided        Kind = 18 // recovery needs a shard that is unreachable; the message names it
	ErrClosed           Kind = 28 // the handle is closed
	ErrOutOfRange       Kind = 30 // the range extends past the end of the volume
	ErrBusy             Kind = 29 // the object is in use; the message names its users
	ErrFrozen           Kind = 23 // too few servers are up to write safely
	ErrTooLarge         Kind = 25 // the request exceeds a size limit
	ErrOverloaded       Kind = 15 // a server rejected the request: back off and retry
	ErrConflict         Kind = 19 // the request conflicts with the current state
	ErrUnauthenticated  Kind = 16 // the caller has no valid identity
	ErrPermissionDenied Kind = 17 // the caller is not allowed to do this
	ErrVersion          Kind = 22 // a server or stored record has an unsupported version
	ErrWrongCell        Kind = 27 // a server or device belongs to another cell
	ErrInternal         Kind = 21 // a bug, or an error that has no other kind
)

// Kinds of errors that the library handles by retrying. Callers see them mostly
// as the cause of another error.
const (
	ErrNotLeader        Kind = 4  // the metadata server is not the leader
	ErrNotHere          Kind = 11 // the chunk server does not have the shard
	ErrStaleGeneration  Kind = 12 // the segment's placement has changed
	ErrIncarnationMoved Kind = 13 // the device restarted and may have lost unflushed data
	ErrSealed           Kind = 24 // the segment accepts no more appends
)

// KindOf returns the kind of the outermost [Error] in err's chain. It returns
// KindOK for nil, ErrCanceled or ErrDeadline for a context's error, and
// ErrInternal for any other error. That includes an errno from a file system,
// which [strake/client/filesys.KindOf] classifies.
func KindOf(err error) Kind { return errs.KindOf(err) }

// HintOf returns the first hint in err's chain, or "" if there is none.
func HintOf(err error) string { return errs.HintOf(err) }

// NewError returns an error that reads "op: message", for packages that build
// on this one. The message is formatted as by fmt.Sprintf. Add a hint with the
// result's WithHint method.
func NewError(kind Kind, op, format string, args ...any) *Error {
	return errs.New(kind, op, format, args...)
}

// WrapError prefixes err with an operation, formatted as by fmt.Sprintf, and
// keeps its kind and hint. It returns nil if err is nil. To set the kind or the
// hint as well, use an [Error] literal with err as its Cause.
func WrapError(err error, op string, args ...any) error { return errs.Wrap(err, op, args...) }
