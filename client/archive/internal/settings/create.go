package settings

import (
	"context"
	"fmt"
	"slices"

	"strake/client"
	"strake/internal/errs"
	"strake/proto/pb"
)

// Create calls create with the archived geometry, tier and class, unless the given options override them.
// If the cell refuses them, it drops as few of these settings as possible, and returns descriptions of the
// dropped ones.
func (was Volume) Create(ctx context.Context, given client.VolumeOptions, create func(context.Context, client.VolumeOptions) error) (_ []string, err error) {
	const geometry, tier, class = 1, 2, 4
	var tried []client.VolumeOptions
	for _, without := range []int{0, class, tier, geometry, class | tier, class | geometry, tier | geometry, class | tier | geometry} {
		ctx, o := ctx, given
		var dropped []string
		if o.K == 0 && without&geometry == 0 {
			ctx, o.K, o.M = pb.WithInheritedGeometry(ctx), was.K, was.M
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
		tried, err = append(tried, o), create(ctx, o)
		switch errs.KindOf(err) {
		case errs.OK:
			return dropped, nil
		case errs.AlreadyExists, errs.Canceled, errs.Deadline, errs.Unauthenticated:
			return nil, err
		}
	}
	return nil, err
}
