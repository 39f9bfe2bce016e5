package leasewait

import (
	"context"
	"log/slog"
	"time"

	"strake/internal/errs"
	"strake/internal/task"
)

const (
	// The total wait, retries times pause, outlasts a session, which expires after 6 s.
	retries = 10
	pause   = time.Second
)

// Outlast calls open until its result is not LeaseHeld, or the holder has proved to be alive. It returns
// the last result.
func Outlast(ctx context.Context, log *slog.Logger, open func() error) error {
	for try := 0; ; try++ {
		err := open()
		if errs.KindOf(err) != errs.LeaseHeld || try == retries {
			return err
		}
		if try == 0 {
			log.Info("waiting for the volume's lease", "err", err)
		}
		if task.Real.Sleep(ctx, pause) != nil {
			return err
		}
	}
}
