package inprocess

import (
	"context"
	"fmt"
	"io"
	"math"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/token"
)

func TestMalformedFramesOfAnAuthenticatedClientAreRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, _, s := twoTenants(t)
		signed := s.sign(unchanged)
		conn, bodies := s.with(signed), s.bodies()
		bodies[frame.Hello] = (&frame.HelloBody{Cell: s.cellID, Token: signed}).AppendTo(nil)
		for kind, good := range bodies {
			bad := [][]byte{pattern(1, len(good))}
			for n := range min(len(good), 48) {
				bad = append(bad, good[:n])
			}
			for _, meta := range bad {
				call := conn.do(frame.Request{Kind: kind, Epoch: layout.Epoch(s.segment.Epoch)}, meta, nil)
				fails(t, fmt.Sprintf("%v with the fields %x", kind, meta), call.Err, errs.InvalidArgument)
			}
		}
		fails(t, "an append without a stripe header", conn.send(frame.Append, s.segment.Epoch), errs.Corrupt)
		fails(t, "a read beyond the shard", conn.read(frame.Request{}, layout.MaxShardLength-block, make([]byte, block)), errs.OutOfRange, errs.InvalidArgument)
		fails(t, "an unknown flag", conn.read(frame.Request{Flags: 0x80}, 0, make([]byte, block)), errs.Version)
		fails(t, "a read after all that", conn.readFirst(), nil)
		fails(t, "a token of random bytes", conn.present(pattern(2, 900)), errs.Unauthenticated)
		for _, kind := range []frame.Kind{frame.Ping, 99} { // the stream cannot be trusted after these
			fails(t, "fields in a "+kind.String(), s.with(signed).do(frame.Request{Kind: kind}, []byte{1}, nil).Err, errs.Unavailable)
		}
	})
}

// distort sets a message's numbers to their maximum, and gives each list of messages an empty
// element and a distorted one.
func distort(m protoreflect.Message) protoreflect.Message {
	for i := range m.Descriptor().Fields().Len() {
		switch f := m.Descriptor().Fields().Get(i); {
		case f.IsList() && f.Message() != nil:
			m.Mutable(f).List().AppendMutable()
			distort(m.Mutable(f).List().AppendMutable().Message())
		case f.IsList() && f.Kind() == protoreflect.Uint64Kind:
			m.Mutable(f).List().Append(protoreflect.ValueOfUint64(math.MaxUint64))
		case f.IsList():
		case f.Message() != nil:
			distort(m.Mutable(f).Message())
		case f.Kind() == protoreflect.Uint64Kind:
			m.Set(f, protoreflect.ValueOfUint64(math.MaxUint64))
		case f.Kind() == protoreflect.Uint32Kind:
			m.Set(f, protoreflect.ValueOfUint32(math.MaxUint32))
		}
	}
	return m
}

// invoke makes a call, unary or not, and discards the replies.
func invoke(ctx context.Context, conn *grpc.ClientConn, method string, request proto.Message) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method)
	if err == nil {
		_ = stream.SendMsg(request) // RecvMsg has the reason
	}
	for err == nil {
		err = stream.RecvMsg(&emptypb.Empty{})
	}
	if err == io.EOF {
		return nil
	}
	return pb.FromStatus(err)
}

// Calls about several shards succeed as a whole, and refuse each shard.
func TestMalformedCallsToAChunkServerAreRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, _, s := twoTenants(t)
		signed := s.sign(func(c *token.Claims) { c.Volume, c.WriteEpoch = c.Volume+1, math.MaxUint64 })
		ctx := metadata.AppendToOutgoingContext(t.Context(), token.MetadataKey, string(signed))
		service, unknown := pb.File_chunk_proto.Services().Get(0), &emptypb.Empty{}
		unknown.ProtoReflect().SetUnknown([]byte{0xf8, 0x7f, 1})
		for _, as := range []network.Policy{s.as, c.Policy, c.PolicyOf(identity.Meta, "another")} {
			conn, caller := sure(metaAs(t, c, as).Pool().Get(s.server.ControlAddress)), as.Credentials.Identity()
			for i := range service.Methods().Len() {
				m := service.Methods().Get(i)
				method := fmt.Sprintf("/%s/%s", service.FullName(), m.Name())
				what := fmt.Sprintf("%s calls %s", caller, m.Name())
				fails(t, what+" with an unknown field", invoke(ctx, conn, method, unknown), errs.Version, errs.PermissionDenied)
				requests := []proto.Message{distort(dynamicpb.NewMessage(m.Input())).Interface()}
				if m.Name() != "Calibrate" { // an empty one is valid, and never ends on fake time
					requests = append(requests, &emptypb.Empty{})
				}
				for _, request := range requests {
					if err := invoke(ctx, conn, method, request); caller.Role == identity.Client && m.Name() != "Fence" {
						fails(t, what, err, errs.PermissionDenied)
					} else {
						fails(t, what, err, nil, errs.PermissionDenied, errs.Unauthenticated, errs.InvalidArgument, errs.NotFound, errs.NotHere)
					}
				}
			}
		}
	})
}
