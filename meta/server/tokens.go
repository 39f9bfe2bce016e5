package server

import (
	"context"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/tenancy"
	"strake/proto/pb"
	"strake/proto/token"
)

// This file issues block tokens. It keeps no state: a token follows from the caller's
// identity and the current metadata, and is signed with this server's certificate.

// maxTokenVolumes limits the volumes of one request.
const maxTokenVolumes = 256

// tokenIssuer implements pb.TokensServer.
type tokenIssuer struct {
	pb.UnimplementedTokensServer
	Store       *consensus.Store
	Credentials *identity.Credentials // nil means that the cell has no TLS
}

// GetTokens implements pb.TokensServer. A caller without TLS gets none, and needs none.
func (i *tokenIssuer) GetTokens(ctx context.Context, r *pb.GetTokensRequest) (*pb.GetTokensReply, error) {
	caller, reply := identity.FromContext(ctx), &pb.GetTokensReply{}
	if n := len(r.GetVolumes()); n > maxTokenVolumes {
		return nil, errs.New(errs.TooLarge, "get block tokens", "%d volumes, at most %d are allowed", n, maxTokenVolumes)
	}
	if i.Credentials == nil || caller.Role == identity.Insecure {
		return reply, nil
	}
	view, err := i.Store.Read(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range allClaims(view, tenancy.Of(ctx), r) {
		if caller.ReadOnly {
			c.WriteEpoch = 0
		}
		signed, err := i.sign(view, caller, c)
		if err != nil {
			return nil, err
		}
		reply.Tokens = append(reply.Tokens, signed)
	}
	return reply, nil
}

// proof returns a token that allows reads up to a tag, which the caller may open. Agents accept it for that tag alone.
func (i *tokenIssuer) proof(ctx context.Context, view *state.View, tag *state.Frozen) ([]byte, error) {
	caller, tenant := identity.FromContext(ctx), tenancy.Of(ctx)
	if i.Credentials == nil || caller.Role == identity.Insecure {
		return nil, nil
	}
	rights, allowed := tenancy.Access(view, tenant, tag.Volume)
	if !allowed {
		return nil, tenancy.ErrNoTag(uint64(tag.ID))
	}
	rights.Upto = tag
	return i.sign(view, caller, readClaims(tenant, tag.Volume, rights))
}

func (i *tokenIssuer) sign(view *state.View, holder identity.Identity, c token.Claims) ([]byte, error) {
	c.Cell, c.Holder, c.Expires = view.Cell().ID, token.Holder(holder), time.Now().Add(token.Lifetime)
	return token.Sign(c, i.Credentials.Certificate())
}

// allClaims returns what a tenant may do with the requested volumes and their ancestors. An
// empty tenant is a caller that is not confined.
func allClaims(view *state.View, tenant string, r *pb.GetTokensRequest) (list []token.Claims) {
	seen := map[layout.VolumeID]bool{}
	for _, id := range r.GetVolumes() {
		for v, ok := view.Volume(layout.VolumeID(id)); ok && !seen[v.ID]; v, ok = parent(view, &v) {
			seen[v.ID] = true
			rights, allowed := tenancy.Access(view, tenant, v.ID)
			if !allowed {
				break
			}
			c := readClaims(tenant, v.ID, rights)
			if rights.Write && v.Holder != 0 && v.Holder == layout.SessionID(r.GetSession()) {
				c.WriteEpoch = v.Epoch
			}
			list = append(list, c)
		}
	}
	return list
}

func readClaims(tenant string, volume layout.VolumeID, rights tenancy.Rights) token.Claims {
	c := token.Claims{Volume: volume, Classes: rights.Classes}
	if tenant != "" {
		c.Tenant = layout.TenantOf(tenant)
	}
	if f := rights.Upto; f != nil {
		c.Limit = token.Limit{Snapshot: f.ID, Seq: f.Seq, Segment: max(f.Last, f.LastCopy)}
	}
	return c
}

func parent(view *state.View, v *state.Volume) (state.Volume, bool) {
	origin, ok := view.SnapshotByID(v.Origin)
	if !ok {
		return state.Volume{}, false
	}
	return view.Volume(origin.Volume)
}
