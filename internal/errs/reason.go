package errs

import "errors"

// Reason tells apart errors of one kind, for the callers that treat them differently. Test it with
// errors.Is, not by the text of a message or a hint. Reasons cross the wire, so their values are frozen.
// Only an error that crosses the data path has to be recognized by its wording.
type Reason string

const (
	// OverQuota is a NoSpace error caused by a tenant's quota, regardless of the cell's free space.
	OverQuota Reason = "over-quota"
	// CannotReserve is a NoSpace error that says that a volume's reserved space could not be guaranteed.
	CannotReserve Reason = "cannot-reserve"
	// Unsecured is the PermissionDenied error of a server that would listen beyond loopback without authentication.
	Unsecured Reason = "unsecured"
	// NeedsTLS is the Unauthenticated error of a call that makes sense only in a cell with TLS.
	NeedsTLS Reason = "needs-tls"
	// NotAFile is the InvalidArgument error for a name in a dataset that is not a regular file.
	NotAFile Reason = "not-a-file"
	// UnknownName is the InvalidArgument error for an argument that names something missing, such as a class.
	UnknownName Reason = "unknown-name"
)

// Error makes a reason usable as a sentinel.
func (r Reason) Error() string { return string(r) }

// Mark gives e this reason, and returns it. It is not a method of Error, whose methods are public API.
func (r Reason) Mark(e *Error) *Error {
	e.reason = r
	return e
}

// ReasonOf returns the outermost reason in err's chain, or "" if there is none.
func ReasonOf(err error) Reason {
	var e *Error
	for errors.As(err, &e) {
		if e.reason != "" {
			return e.reason
		}
		err = e.Cause
	}
	return ""
}
