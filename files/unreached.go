package files

import (
	"context"
	"errors"
	"strconv"

	"google.golang.org/grpc/metadata"

	"strake/internal/layout"
)

// ErrNoConnection marks the error of a Cell.Call that has no connection to the chunk server. A busy name server does not cause it.
var ErrNoConnection = errors.New("no connection")

// unreachedKey names the header that carries the report.
const unreachedKey = "strake-unreached"

// WithUnreached makes a call of GetFileSystem report that the node cannot connect to the name server on a chunk server.
func WithUnreached(ctx context.Context, server layout.ServerID) context.Context {
	return metadata.AppendToOutgoingContext(ctx, unreachedKey, strconv.FormatUint(uint64(server), 10))
}

// Unreached returns the chunk server that the caller gave to WithUnreached.
func Unreached(ctx context.Context) (server layout.ServerID, ok bool) {
	values := metadata.ValueFromIncomingContext(ctx, unreachedKey)
	if len(values) == 0 {
		return 0, false
	}
	id, err := strconv.ParseUint(values[0], 10, 64)
	return layout.ServerID(id), err == nil
}
