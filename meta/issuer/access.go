package issuer

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/tenancy"
	"strake/proto/pb"
)

// ListAccess implements pb.AccessServer.
func (s *Service) ListAccess(ctx context.Context, r *pb.ListAccessRequest) (*pb.ListAccessReply, error) {
	if err := requireCertificate(ctx); err != nil {
		return nil, err
	}
	view, err := s.Store.Read(ctx)
	if err != nil {
		return nil, err
	}
	var signer *x509.Certificate
	reply := &pb.ListAccessReply{}
	if authority, err := s.authority(); err == nil {
		signer, reply.Rotating = authority.Certificate(), authority.Rotating()
	}
	if r.GetAfter() == "" {
		reply.Grants = s.unusedTokens(view)
	}
	page := s.holdersAfter(view, r.GetAfter())
	for _, h := range page {
		if h.creator == nil {
			h.creator, _ = creators.Get(view, h.KeyID)
		}
		reply.Grants = append(reply.Grants, &pb.Grant{Id: h.KeyID, Name: h.Name, Tenants: h.Tenants, ReadOnly: h.ReadOnly, UntilUnix: h.Until,
			ExpiresUnix: h.Expires, LastUsedUnix: h.LastUsed, State: s.stateOf(view, h, signer, reply.Rotating), Creator: append(slices.Clone(h.creator), "")[0]})
	}
	if len(page) == state.MaxPage {
		reply.Next = page[len(page)-1].key()
	}
	if name := tenancy.Of(ctx); name != "" {
		reply.Grants = slices.DeleteFunc(reply.Grants, func(g *pb.Grant) bool {
			return !slices.Contains(g.Tenants, name) && !slices.Contains(g.Tenants, identity.AllTenants)
		})
	}
	return reply, nil
}

// holdersAfter returns a page of holders, merged with the recent uses that only this leader has in memory.
func (s *Service) holdersAfter(view *state.View, after string) (page []holder) {
	found := map[string]holder{}
	for key, h := range holders.From(view, "", after+"\x00") {
		found[key] = h
		if len(found) == state.MaxPage {
			break
		}
	}
	s.holdersMu.Lock()
	defer s.holdersMu.Unlock()
	for key, h := range s.recent {
		if key > after {
			found[key] = found[key].merge(h)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(found))[:min(len(found), state.MaxPage)] {
		page = append(page, found[key])
	}
	return page
}

// stateOf returns "valid", or the reason why a certificate is not. signer is nil with an external CA.
func (s *Service) stateOf(view *state.View, h holder, signer *x509.Certificate, rotating bool) string {
	now := time.Now()
	issuedBy := func(ca *x509.Certificate) bool { return hex.EncodeToString(ca.SubjectKeyId) == h.Issuer }
	switch {
	case s.isRevoked(h):
		return "revoked"
	case identity.LimitsOf(false, h.Until).Ended(now):
		return "ended"
	case now.Unix() >= h.Expires:
		return "expired"
	case !tenancy.HasTenant(view, h.Tenants, time.Unix(0, h.FirstIssued)):
		return "tenant-removed"
	case signer == nil || issuedBy(signer):
	case rotating:
		return "not-renewed"
	case h.Issuer != "" && !slices.ContainsFunc(s.Policy.Credentials.CAs(), issuedBy):
		return "missed-rotation"
	}
	return "valid"
}

func (s *Service) unusedTokens(view *state.View) (list []*pb.Grant) {
	s.mu.Lock()
	all := maps.Collect(maps.All(s.local))
	s.mu.Unlock()
	maps.Insert(all, grants.All(view, ""))
	for key, g := range all {
		if g.UsedBy != "" || !s.redeemable(g) {
			continue
		}
		name := strings.ReplaceAll(identity.Role(g.Roles).String(), " or ", ",") + "/" + cmp.Or(g.Name, "*")
		status := "unused"
		if s.isRevoked(holder{Name: name, Tenants: g.Tenants}) {
			status = "revoked"
		}
		list = append(list, &pb.Grant{Token: true, Id: key[:ca.TokenIDLen], Name: name, Tenants: g.Tenants, ReadOnly: g.ReadOnly, UntilUnix: g.Until,
			ExpiresUnix: g.Expires, State: status, Creator: append(g.Creator, "")[0]})
	}
	slices.SortFunc(list, func(a, b *pb.Grant) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Id, b.Id)) })
	return list
}

// CancelJoinToken implements pb.AccessServer.
func (s *Service) CancelJoinToken(ctx context.Context, r *pb.CancelJoinTokenRequest) (*pb.CancelJoinTokenReply, error) {
	if err := requireCertificate(ctx); err != nil {
		return nil, err
	}
	return &pb.CancelJoinTokenReply{}, s.Store.Update(ctx, state.CommandID(r.GetCommand()), func(tx *consensus.Tx) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		all := maps.Collect(grants.All(tx, r.GetGrant()))
		maps.Insert(all, maps.All(s.local))
		for key, g := range all {
			switch {
			case key[:ca.TokenIDLen] != r.GetGrant():
			case g.UsedBy != "":
				return errs.New(errs.Conflict, "", "the token has been used").WithHint("revoke its certificates; `strake access ls` lists them")
			default:
				delete(s.local, key)
				grants.Delete(tx, key)
				return nil
			}
		}
		return errs.New(errs.NotFound, "", "there is no such token; it may have expired").WithHint("`strake access ls` lists the unused ones")
	})
}
