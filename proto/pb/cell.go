package pb

import (
	"context"
	"strconv"

	"google.golang.org/grpc/metadata"

	"strake/internal/errs"
)

// cellKey is the gRPC metadata key for the cell that a call is meant for.
const cellKey = "strake-cell"

// forCell returns a context whose calls name the cell that they are meant for. A cell of 0 means any. This is
// needed because an address may be reused by another cell, whose servers, volumes and segments have the same IDs.
func forCell(ctx context.Context, cell uint64) context.Context {
	if cell == 0 {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, cellKey, strconv.FormatUint(cell, 16))
}

// CheckCell returns an error of kind WrongCell if a call is meant for a cell other than own. An own of 0 means
// that the cell is not known yet, and accepts every call.
func CheckCell(ctx context.Context, own uint64) error {
	named := metadata.ValueFromIncomingContext(ctx, cellKey)
	if own == 0 || len(named) == 0 || named[0] == strconv.FormatUint(own, 16) {
		return nil
	}
	return errs.New(errs.WrongCell, "", "the caller belongs to cell %.16s, this is cell %x", named[0], own).
		WithHint("point it at its own cell's metadata servers with --cell; if this should be that cell, check that its metadata directory is mounted")
}
