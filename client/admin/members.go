package admin

import (
	"context"
	"time"

	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/proto/pb"
)

// AddMember adds a running, empty metadata server to the cell. It becomes a voter once
// it has caught up.
func (c *Client) AddMember(ctx context.Context, address string) error {
	_, err := session.Call(ctx, c.session, "add metadata server "+address, pb.MetaClient.AddMember, &pb.AddMemberRequest{Address: address})
	return err
}

// RemoveMember removes a metadata server from the cell. With TLS, it also revokes the server's key.
func (c *Client) RemoveMember(ctx context.Context, address string) error {
	_, err := c.RetireMember(ctx, address, true)
	return err
}

// revokeTimeout allows the leader to wait for a metadata server that is down.
const revokeTimeout = 10 * time.Second

// RetireMember is like RemoveMember, but revokes the server's key only if revoke is set, and reports what
// it revoked.
func (c *Client) RetireMember(ctx context.Context, address string, revoke bool) (done Retired, err error) {
	r, err := session.Call(ctx, c.session, "remove metadata server "+address, pb.MetaClient.RemoveMember, &pb.RemoveMemberRequest{Address: address})
	if err != nil {
		return done, err
	}
	for _, key := range r.GetKeyIds() {
		if !revoke {
			done.Warnings = append(done.Warnings, "its certificate can still read every volume; unless it rejoins: strake ca revoke "+key)
			continue
		}
		if _, err := pb.NewTrustClient(c.session.Conn.LeaderWithin(revokeTimeout)).RevokeCertificates(ctx, &pb.RevokeCertificatesRequest{Subject: key}); err != nil {
			return done, errs.New(errs.KindOf(err), "revoke the key of the removed server "+address, "%v", err).WithHint("strake ca revoke %s", key)
		}
		done.Revoked = append(done.Revoked, key)
	}
	done.Warnings = append(done.Warnings, r.GetWarnings()...)
	return done, nil
}
