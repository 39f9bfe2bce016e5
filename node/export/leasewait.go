package export

import (
	"context"
	"log/slog"
	"time"

	"strake/internal/errs"
	"strake/internal/task"
)

// This file lets a gateway that was restarted wait for the leases of the process that it replaces.
//
// A process that has crashed holds its leases until its session expires, and until then it looks like
// a live writer. Taking them by force would fence such a writer, so the gateway waits.

const (
	// The total wait, retries times pause, outlasts a session, which expires after 6 s.
	retries    = 10
	leasePause = time.Second
)

// OutlastLease calls open until its result is not LeaseHeld, or the holder has proved to be alive. It returns
// the last result.
func OutlastLease(ctx context.Context, log *slog.Logger, open func() error) error {
	for try := 0; ; try++ {
		err := open()
		if errs.KindOf(err) != errs.LeaseHeld || try == retries {
			return err
		}
		if try == 0 {
			log.Info("waiting for the volume's lease", "err", err)
		}
		if task.Real.Sleep(ctx, leasePause) != nil {
			return err
		}
	}
}
