package admin

import (
	"context"

	"strake/client/internal/session"
	"strake/proto/pb"
)

// AddMember adds a running, empty metadata server to the cell. It becomes a voter once
// it has caught up.
func (c *Client) AddMember(ctx context.Context, address string) error {
	_, err := session.Call(ctx, c.session, "add metadata server "+address, pb.MetaClient.AddMember, &pb.AddMemberRequest{Address: address})
	return err
}

// RemoveMember removes a metadata server from the cell.
func (c *Client) RemoveMember(ctx context.Context, address string) error {
	_, err := session.Call(ctx, c.session, "remove metadata server "+address, pb.MetaClient.RemoveMember, &pb.RemoveMemberRequest{Address: address})
	return err
}
