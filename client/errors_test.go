package client

import (
	"errors"
	"fmt"
	"testing"

	"strake/internal/errs"
)

func TestErrorsAsFindsKindAndHintThroughWrapping(t *testing.T) {
	cause := NewError(ErrLeaseHeld, "take lease", "held by %s", "trainer").WithHint("stop the writer")
	for want, err := range map[Kind]error{
		ErrLeaseHeld: fmt.Errorf("job: %w", WrapError(WrapError(cause, "open volume v"), "attach")),
		ErrBusy:      errs.As(errors.Join(errors.New("close"), cause), ErrBusy, "remove volume v"),
	} {
		var e *Error
		if !errors.As(err, &e) || e.Kind != want || e.Hint != "stop the writer" {
			t.Errorf("errors.As(%q) = %#v, want kind %v and the cause's hint", err, e, want)
		}
	}
	if err := WrapError(nil, "open"); err != nil {
		t.Errorf("WrapError(nil) = %v", err)
	}
}
