package tokens

import (
	"context"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/meta/internal/consensus"
	"strake/meta/state"
	"strake/proto/pb"
	"strake/proto/token"
)

// maxVolumes limits the volumes of one request.
const maxVolumes = 256

// Issuer implements pb.TokensServer.
type Issuer struct {
	pb.UnimplementedTokensServer
	Store       *consensus.Store
	Credentials *identity.Credentials // nil: the cell has no TLS
}

// GetTokens implements pb.TokensServer. A caller without TLS gets none, and needs none.
func (i *Issuer) GetTokens(ctx context.Context, r *pb.GetTokensRequest) (*pb.GetTokensReply, error) {
	caller, reply := identity.FromContext(ctx), &pb.GetTokensReply{}
	if n := len(r.GetVolumes()); n > maxVolumes {
		return nil, errs.New(errs.TooLarge, "get block tokens", "%d volumes, at most %d are allowed", n, maxVolumes)
	}
	if i.Credentials == nil || caller.Role == identity.Insecure {
		return reply, nil
	}
	view, err := i.Store.Read(ctx)
	if err != nil {
		return nil, err
	}
	signer, expires := i.Credentials.Certificate(), time.Now().Add(token.Lifetime)
	for _, c := range allClaims(view, caller, r) {
		c.Cell, c.Holder, c.Expires = view.Cell().ID, token.Holder(caller), expires
		signed, err := token.Sign(c, signer)
		if err != nil {
			return nil, err
		}
		reply.Tokens = append(reply.Tokens, signed)
	}
	return reply, nil
}

// allClaims returns what the caller may do with the requested volumes and their ancestors.
func allClaims(view *state.View, caller identity.Identity, r *pb.GetTokensRequest) (list []token.Claims) {
	seen := map[layout.VolumeID]bool{}
	for _, id := range r.GetVolumes() {
		for v, ok := view.Volume(layout.VolumeID(id)); ok && !seen[v.ID]; v, ok = parent(view, &v) {
			seen[v.ID] = true
			c, allowed := claims(view, caller, &v)
			if !allowed {
				break
			}
			if v.Holder != 0 && v.Holder == layout.SessionID(r.GetSession()) && caller.ActsFor(v.Tenant) {
				c.WriteEpoch = v.Epoch
			}
			list = append(list, c)
		}
	}
	return list
}

func parent(view *state.View, v *state.Volume) (state.Volume, bool) {
	origin, ok := view.SnapshotByID(v.Origin)
	if !ok {
		return state.Volume{}, false
	}
	return view.Volume(origin.Volume)
}

// claims returns what the caller may read of a volume. Of a node's several tenants it picks
// the one that sees the most.
func claims(view *state.View, caller identity.Identity, v *state.Volume) (best token.Claims, allowed bool) {
	if caller.ActsForAll() {
		return token.Claims{Volume: v.ID}, true
	}
	return token.Claims{Volume: v.ID, Tenant: layout.TenantOf(v.Tenant)}, caller.ActsFor(v.Tenant)
}
