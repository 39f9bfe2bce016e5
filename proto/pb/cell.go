package pb

import (
	"context"
	"strconv"

	"google.golang.org/grpc/metadata"

	"strake/internal/errs"
)

// cellKey names a call's metadata.
const cellKey = "strake-cell"

// forCell has the calls under a context name the cell that they are meant for; 0: any.
// Addresses pass to other cells, whose servers, volumes and segments have the same ids.
func forCell(ctx context.Context, cell uint64) context.Context {
	if cell == 0 {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, cellKey, strconv.FormatUint(cell, 16))
}

// CheckCell refuses, with an error of kind WrongCell, a call that is meant for another
// cell than own; 0: that is not known yet.
func CheckCell(ctx context.Context, own uint64) error {
	named := metadata.ValueFromIncomingContext(ctx, cellKey)
	if own == 0 || len(named) == 0 || named[0] == strconv.FormatUint(own, 16) {
		return nil
	}
	return errs.New(errs.WrongCell, "", "the caller belongs to cell %.16s, this is cell %x", named[0], own).
		WithHint("point it at its own cell's metadata servers with --cell; if this should be that cell, check that its metadata directory is mounted")
}
