package tenancy

import (
	"context"
	"fmt"

	"strake/meta/state"
	"strake/proto/pb"
	"strake/proto/rpc"
)

// AnnounceImplicit tells the caller if its request has created a tenant merely by naming it. That name may be misspelled.
func AnnounceImplicit(ctx context.Context, before, after *state.View, request any) {
	var name string
	switch r := request.(type) {
	case interface{ GetToTenant() string }:
		name = r.GetToTenant()
	case interface{ GetTenant() string }:
		name = r.GetTenant()
	}
	if name == "" || pb.AddsTenant(ctx) || exists(before, name) || !exists(after, name) {
		return
	}
	if _, explicit := state.Tenants.Get(after, name); !explicit {
		rpc.SendNotice(ctx, fmt.Sprintf("this has created the tenant %s, without quotas; `strake tenant ls` lists the tenants", name))
	}
}
