package client

import (
	"context"
	"testing"
	"time"

	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/network"
	"strake/internal/task"
	"strake/proto/rpc"
)

// Who is told that a range is lost removes the volume next.
func TestAMetadataServiceThatIsAwayIsNoLoss(t *testing.T) {
	meta, err := rpc.NewMeta("127.0.0.1:1", network.Policy{})
	if err != nil {
		t.Fatal(err)
	}
	defer meta.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	_, err = session.New(task.Real, meta, session.Config{}).Places.Segment(ctx, 7)
	err = errs.Wrap(err, "load a page of the extent map")
	if errs.KindOf(err) != errs.Unavailable || beyondParity(err) {
		t.Errorf("%v: of kind %v, taken for a loss: %v", err, errs.KindOf(err), beyondParity(err))
	}
}
