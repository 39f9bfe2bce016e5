package sim

import (
	"context"

	"google.golang.org/protobuf/proto"

	"strake/internal/identity"
	"strake/proto/pb"
)

// In some seeds the clients are confined to their tenant, so their calls pass the leader's checks
// and their replies pass its filter. Another tenant sends copies of their requests.

// copied is how many of 1000 requests the other tenant copies.
const copied = 100

func clientOf(tenant string) context.Context {
	return identity.NewContext(context.Background(), identity.Identity{Role: identity.Client, Name: "user", Tenants: []string{tenant}})
}

func isClient(caller context.Context) bool {
	return identity.FromContext(caller).Role == identity.Client
}

// serveForeign serves a client's request for a tenant that has no volume. It must get nothing.
func (t *term) serveForeign(request proto.Message) {
	if _, opens := request.(*pb.OpenSessionRequest); opens {
		return
	}
	reply, err := t.handlerOf(request)(clientOf("other"), request)
	if s := t.m.s; err != nil {
		s.Rare("another tenant refused")
	} else if !ignored(reply) {
		s.Fail("tenants: another tenant's %T%v succeeded: %v", request, request, reply)
	}
}

// ignored reports whether a reply comes from a call that silently skips other tenants' objects instead of
// failing.
func ignored(reply any) bool {
	switch r := reply.(type) {
	case *pb.GetSegmentsReply:
		return len(r.Segments) == 0
	case *pb.ReportShardsReply, *pb.ListClassesReply:
		return true
	}
	return false
}
