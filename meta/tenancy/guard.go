package tenancy

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"strake/internal/errs"
	"strake/internal/network"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/proto/pb"
	"strake/proto/rpcpolicy"
)

// call is one RPC of a confined caller: one that is restricted to a single tenant (see Of).
type call struct {
	view   *state.View
	tenant string
	record state.Tenant
	// answer, if a rule sets it, is the reply, and the handler does not run.
	answer proto.Message
}

// Guard runs a handler within the caller's tenant.
func Guard(ctx context.Context, store *consensus.Store, method string, req any, handle grpc.UnaryHandler) (any, error) {
	if err := cmp.Or(CheckClaim(ctx), checkReadOnly(ctx, store.View, req)); err != nil {
		return nil, err
	}
	c := &call{tenant: Of(ctx)}
	if c.tenant == "" {
		return handle(ctx, req)
	}
	policy, _ := rpcpolicy.Of(method)
	if policy.Tenant == rpcpolicy.Refused {
		return nil, CheckUnconfined(ctx)
	}
	var err error
	if c.view, err = store.Read(ctx); err != nil {
		return nil, err
	}
	if peer := network.Caller(ctx).Peer; method == pb.Trust_GetTrust_FullMethodName {
		err = CheckHolder(c.view, peer) // a node must follow revocations while it has any tenant
	} else {
		err = checkCurrent(c.view, peer, c.tenant)
	}
	if err != nil {
		return nil, err
	}
	c.record, _ = state.Tenants.Get(c.view, c.tenant)
	request := req.(proto.Message)
	c.complete(request)
	if err := c.check(policy.Tenant, request); err != nil {
		return nil, err
	}
	if c.answer == nil {
		reply, err := handle(ctx, req)
		if err != nil {
			return nil, err
		}
		c.answer, c.view = reply.(proto.Message), store.View()
	}
	c.filter(c.answer)
	return c.answer, nil
}

// CheckUnconfined refuses a confined caller.
func CheckUnconfined(ctx context.Context) error {
	if name := Of(ctx); name != "" {
		return errs.New(errs.PermissionDenied, "", "this call concerns the whole cell, and the caller is confined to tenant %s", name).
			WithHint("ask an administrator; if you are one, leave out --tenant and STRAKE_TENANT")
	}
	return CheckClaim(ctx)
}

// complete puts the caller's tenant into a request's empty tenant fields, and moves its command
// ID into the tenant's own ID space.
func (c *call) complete(request proto.Message) {
	_ = walk(request, func(m proto.Message) error { // it cannot fail
		r := m.ProtoReflect()
		if f := field(r, "tenant", protoreflect.StringKind); f != nil && !r.Has(f) {
			r.Set(f, protoreflect.ValueOfString(c.tenant))
		}
		if f := field(r, "command", protoreflect.Uint64Kind); f != nil && r.Has(f) {
			sum := sha256.Sum256(append(binary.LittleEndian.AppendUint64(nil, r.Get(f).Uint()), c.tenant...))
			r.Set(f, protoreflect.ValueOfUint64(binary.LittleEndian.Uint64(sum[:])|1))
		}
		return nil
	})
}

// field returns a message's singular field of a name and kind, or nil.
func field(m protoreflect.Message, name protoreflect.Name, kind protoreflect.Kind) protoreflect.FieldDescriptor {
	if f := m.Descriptor().Fields().ByName(name); f != nil && f.Kind() == kind && !f.IsList() {
		return f
	}
	return nil
}

// walk visits a message, and then the messages inside it, until visit fails.
func walk(m proto.Message, visit func(proto.Message) error) error {
	err := visit(m)
	m.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case err != nil || f.Message() == nil || f.IsMap():
		case f.IsList():
			for i := 0; i < v.List().Len() && err == nil; i++ {
				err = walk(v.List().Get(i).Message().Interface(), visit)
			}
		default:
			err = walk(v.Message().Interface(), visit)
		}
		return err == nil
	})
	return err
}
