package archive

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"strake/client"
	"strake/client/archive/internal/settings"
	"strake/internal/errs"
)

// createAsArchived calls create with the archived settings, unless the restore options override them.
func (j *restorer) createAsArchived(ctx context.Context, create func(context.Context, client.VolumeOptions) error) error {
	dropped, err := settings.Decode(j.manifest.Settings).Volume.Create(ctx, client.VolumeOptions{K: j.o.K, M: j.o.M, Tier: j.o.Tier}, create)
	if err == nil {
		j.dropped = dropped
	}
	return err
}

// restoreLimit gives a new volume its rate limit.
func (j *restorer) restoreLimit(ctx context.Context) {
	if was := settings.Decode(j.manifest.Settings).Volume.Limit; was != (client.Rate{}) {
		if _, err := j.cell.SetVolumeQoS(ctx, j.scratch(), client.QoSChange{LimitBytes: &was.Bytes, LimitOps: &was.Ops}); err != nil {
			j.dropped = append(j.dropped, "rate limit")
		}
	}
}

// restoreReservation reserves a new volume's space, which is possible only after the volume has its final name.
func (j *restorer) restoreReservation(ctx context.Context) {
	if settings.Decode(j.manifest.Settings).Volume.ReserveSpace {
		if _, err := j.cell.ReserveSpace(ctx, headOf(j.to), true); err != nil {
			j.dropped = append(j.dropped, "reserved space")
		}
	}
}

// restoreQuotas gives a new file system its quotas. It skips them if the cell must be finalized first.
func (j *restorer) restoreQuotas(ctx context.Context) error {
	archived := settings.Decode(j.manifest.Settings)
	if len(archived.Quotas) == 0 { // An empty file system that was prepared for the restore keeps its own quotas.
		return nil
	}
	err := archived.RestoreQuotas(ctx, j.cell, j.to)
	if errors.Is(err, errs.Version) {
		j.dropped = append(j.dropped, "quotas (they need `strake cell finalize`)")
		return nil
	}
	return err
}

func (j *restorer) droppedSettings() string {
	if len(j.dropped) == 0 {
		return ""
	}
	return fmt.Sprintf("this cell does not allow %s its former %s, so it has the default; see `strake volume show` and `strake volume set`", headOf(j.to), strings.Join(j.dropped, ", "))
}

// restoreClasses adds an archive's QoS classes that the cell lacks. It ignores errors, because restoring
// the volume warns about a missing class.
func restoreClasses(ctx context.Context, cell *client.Cell, a Info) {
	for _, class := range settings.Decode([]byte(a.settings)).Classes {
		if _, err := cell.Class(ctx, class.Name); errors.Is(err, errs.NotFound) && cell.Tenant() == "" {
			class.Number, class.Changed = 0, 0
			_, _ = cell.AddClass(ctx, class)
		}
	}
}
