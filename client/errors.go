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
//
// io.EOF, a context's error and an error from the caller's own callback may be
// returned unwrapped. [KindOf] and [HintOf] accept any error.
type Error = errs.Error

// Kind is the category of an [Error]. A Kind is itself an error, so
// errors.Is(err, ErrNotFound) tests for it. Its String method returns the name
// that the command line prints, such as "not-found". Its Retryable method
// reports whether the same request may succeed later. Numbers and names never
// change; later releases may add kinds.
type Kind = errs.Kind

// KindOK is the Kind of a nil error.
const KindOK Kind = errs.OK

// Kinds of errors that callers commonly handle.
const (
	ErrInvalidArgument  Kind = errs.InvalidArgument  // the request is invalid
	ErrNotFound         Kind = errs.NotFound         // the named object does not exist
	ErrExists           Kind = errs.AlreadyExists    // the name is already in use
	ErrStaleEpoch       Kind = errs.StaleEpoch       // a newer writer has fenced this handle
	ErrLeaseHeld        Kind = errs.LeaseHeld        // another client is writing the volume; the message names it
	ErrLeaseLost        Kind = errs.LeaseLost        // the session expired: reopen the volume
	ErrUnavailable      Kind = errs.Unavailable      // a server is unreachable: retry later
	ErrNoSpace          Kind = errs.NoSpace          // the cell is full, a quota is used up, or a reservation does not fit
	ErrCorrupt          Kind = errs.Corrupt          // data is corrupt beyond what parity can repair
	ErrDeadline         Kind = errs.Deadline         // the operation timed out
	ErrCanceled         Kind = errs.Canceled         // the caller canceled the context
	ErrReadOnly         Kind = errs.ReadOnly         // the handle or snapshot is read-only
	ErrUndecided        Kind = errs.Undecided        // recovery needs a shard that is unreachable; the message names it
	ErrClosed           Kind = errs.Closed           // the handle is closed
	ErrOutOfRange       Kind = errs.OutOfRange       // the range extends past the end of the volume
	ErrBusy             Kind = errs.Busy             // the object is in use; the message names its users
	ErrFrozen           Kind = errs.Frozen           // too few servers are up to write safely
	ErrTooLarge         Kind = errs.TooLarge         // the request exceeds a size limit
	ErrOverloaded       Kind = errs.Overloaded       // a server rejected the request: back off and retry
	ErrConflict         Kind = errs.Conflict         // the request conflicts with the current state
	ErrUnauthenticated  Kind = errs.Unauthenticated  // the caller has no valid identity
	ErrPermissionDenied Kind = errs.PermissionDenied // the caller is not allowed to do this
	ErrVersion          Kind = errs.Version          // a server or stored record has an unsupported version
	ErrWrongCell        Kind = errs.WrongCell        // a server or device belongs to another cell
	ErrInternal         Kind = errs.Internal         // a bug, or an error that has no other kind
)

// Kinds of errors that the library handles by retrying. Callers see them mostly
// as the cause of another error.
const (
	ErrNotLeader        Kind = errs.NotLeader        // the metadata server is not the leader
	ErrNotHere          Kind = errs.NotHere          // the chunk server does not have the shard
	ErrStaleGeneration  Kind = errs.StaleGeneration  // the segment's placement has changed
	ErrIncarnationMoved Kind = errs.IncarnationMoved // the device restarted and may have lost unflushed data
	ErrSealed           Kind = errs.Sealed           // the segment accepts no more appends
)

// KindOf returns the kind of the outermost [Error] in err's chain. It returns
// KindOK for nil, ErrCanceled or ErrDeadline for a context's error, and
// ErrInternal for any other error.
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
