package burst

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"strake/client"
	"strake/internal/errs"
)

func TestATenantWhoseDrainIsStuckHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		draining := make(chan string, 2)
		stuck := func(ctx context.Context, tenant string) (*client.Cell, error) {
			draining <- tenant
			<-ctx.Done()
			return nil, ctx.Err()
		}
		b, err := Open(Config{Dir: t.TempDir(), Bytes: 100, Cell: stuck, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		for rank, step := range []struct {
			tenant string
			size   int64
			want   error
		}{
			{"a", 60, nil},
			{"a", 70, context.DeadlineExceeded},
			{"b", 70, errs.NoSpace}, // The agent then writes straight to the cell.
			{"b", 40, nil},
		} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			p, err := b.Create(ctx, ID{Tenant: step.tenant, Save: "s", Rank: rank}, step.size)
			cancel()
			if err == nil {
				err = p.Close()
			}
			if !errors.Is(err, step.want) {
				t.Errorf("%d bytes of tenant %s: got %v, want %v", step.size, step.tenant, err, step.want)
			}
		}
		synctest.Wait()
		if len(draining) != 2 || b.Pending() != 100 {
			t.Errorf("%d tenants are draining %d bytes, want 2 and 100", len(draining), b.Pending())
		}
	})
}
