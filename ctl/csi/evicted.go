package csi

import (
	"cmp"
	"context"

	"strake/client"
	"strake/client/archive"
	"strake/internal/errs"
)

// recall asks the cell to stage a tag that was evicted to an archive. Staging can outlast any call's
// deadline, so recall fails until the tag is ready, and relies on the caller to retry.
func recall(ctx context.Context, cell *client.Cell, v id) error {
	if v.Snapshot == "" {
		return nil
	}
	s, err := archive.Stage(ctx, cell, v.String(), archive.StageOptions{})
	if err != nil || s.Ready {
		return err
	}
	return errs.New(errs.Unavailable, "", "%s is being staged from its archive: %s", v, cmp.Or(s.Problem, "the copy is in progress"))
}
