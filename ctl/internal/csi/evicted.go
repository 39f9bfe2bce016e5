package csi

import (
	"cmp"
	"context"

	"strake/client"
	"strake/client/archive"
	"strake/internal/errs"
)

// recall has the cell bring a tag back that was evicted to an archive. That can take longer
// than any call may, so it fails until the tag is back, and the caller's retries do the waiting.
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
