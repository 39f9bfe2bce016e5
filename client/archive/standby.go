package archive

import (
	"context"

	"strake/client"
	"strake/client/archive/internal/prefix"
	"strake/client/archive/internal/standby"
)

// RunStandbyJob lists a standby's store, or brings one name's replicas up to date. Chunk servers call it with the token that the
// metadata leader has given them. It keeps no state, and never changes the store. open opens the store, and
// is normally OpenPolicy.
func RunStandbyJob(ctx context.Context, cell *client.Cell, token uint64, open func(client.Policy) (*Store, error)) error {
	return standby.Run(ctx, cell, token, func(p client.Policy) (prefix.Prefix, func(), error) {
		store, err := open(p)
		if err != nil {
			return prefix.Prefix{}, nil, err
		}
		return store.root(), store.Close, nil
	})
}
