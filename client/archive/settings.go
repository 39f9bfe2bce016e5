package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"strake/client"
	"strake/client/archive/internal/settings"
	"strake/internal/errs"
)

// createAsArchived calls create with the archived geometry, tier and class, unless the options name others. If the
// cell refuses them, it leaves out as few as it can.
func (j *restorer) createAsArchived(create func(client.VolumeOptions) error) (err error) {
	was := settings.Decode(j.manifest.Settings).Volume
	const geometry, tier, class = 1, 2, 4
	var tried []client.VolumeOptions
	for _, without := range []int{0, class, tier, geometry, class | tier, class | geometry, tier | geometry, class | tier | geometry} {
		o := client.VolumeOptions{K: j.o.K, M: j.o.M, Tier: j.o.Tier}
		var dropped []string
		if o.K == 0 && without&geometry == 0 {
			o.K, o.M = was.K, was.M
		} else if o.K == 0 {
			dropped = append(dropped, fmt.Sprintf("geometry %d+%d", was.K, was.M))
		}
		if o.Tier == "" && without&tier == 0 {
			o.Tier = was.Tier
		} else if o.Tier == "" {
			dropped = append(dropped, "tier "+was.Tier)
		}
		if without&class == 0 {
			o.Class = was.Class
		} else {
			dropped = append(dropped, "class "+was.Class)
		}
		if slices.Contains(tried, o) {
			continue
		}
		tried, err = append(tried, o), create(o)
		switch errs.KindOf(err) {
		case errs.OK:
			j.dropped = dropped
			return nil
		case errs.AlreadyExists, errs.Canceled, errs.Deadline, errs.Unauthenticated:
			return err
		}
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

// restoreReservation reserves a new volume's space, which is not possible before it has its name.
func (j *restorer) restoreReservation(ctx context.Context) {
	if settings.Decode(j.manifest.Settings).Volume.ReserveSpace {
		if _, err := j.cell.ReserveSpace(ctx, headOf(j.to), true); err != nil {
			j.dropped = append(j.dropped, "reserved space")
		}
	}
}

func (j *restorer) droppedSettings() string {
	if len(j.dropped) == 0 {
		return ""
	}
	return fmt.Sprintf("this cell does not allow %s its former %s; see `strake volume set`", headOf(j.to), strings.Join(j.dropped, ", "))
}

// restoreClasses adds the missing classes of an archive. If that fails, the volume's restore warns.
func restoreClasses(ctx context.Context, cell *client.Cell, a Info) {
	for _, class := range settings.Decode([]byte(a.settings)).Classes {
		if _, err := cell.Class(ctx, class.Name); errors.Is(err, errs.NotFound) && cell.Tenant() == "" {
			class.Number, class.Changed = 0, 0
			_, _ = cell.AddClass(ctx, class)
		}
	}
}
