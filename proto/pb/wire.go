package pb

import (
	"context"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"strake/internal/errs"
)

// WireVersion is the version of the gRPC services that this program speaks. Each call carries it. It is raised when
// a call changes in a way that the previous version must not serve. Programs of adjacent versions interoperate, so
// that a cell can be upgraded one server at a time. A call without a version counts as version 1.
const WireVersion = 1

// wireKey is the gRPC metadata key for the caller's WireVersion.
const wireKey = "strake-wire"

// reports lists the calls that report the caller's status. A server can safely ignore unknown fields in them,
// whereas refusing them would make a newer server look dead.
var reports = map[string]bool{
	Meta_Peek_FullMethodName: true, Meta_RegisterServer_FullMethodName: true, Meta_Heartbeat_FullMethodName: true,
	Meta_CheckDevices_FullMethodName: true, Meta_OpenSession_FullMethodName: true, Meta_KeepSession_FullMethodName: true,
	Meta_ReportShards_FullMethodName: true, Meta_ReportBlocked_FullMethodName: true, Space_ReportSpace_FullMethodName: true,
	Objectives_ReportLatency_FullMethodName: true,
}

// CallOptions returns dial options that add this program's version and the intended cell to every call.
func CallOptions(cell func() uint64) []grpc.DialOption {
	unary := func(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		return invoke(forCell(withWireVersion(ctx), cell()), method, req, reply, conn, opts...)
	}
	stream := func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, begin grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		return begin(forCell(withWireVersion(ctx), cell()), desc, conn, method, opts...)
	}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(unary), grpc.WithChainStreamInterceptor(stream)}
}

func withWireVersion(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, wireKey, strconv.Itoa(WireVersion))
}

// CheckCall returns an error of kind Version for a request that this program must not serve. That is the case if
// the caller's version differs by more than one, or if the request has an unknown field that this program would
// silently ignore. Services that are not strake's are exempt, because callers such as health checkers have no
// strake version.
func CheckCall(ctx context.Context, method string, req any) error {
	if !strings.HasPrefix(method, "/strake.") {
		return nil
	}
	if v := versionOf(ctx); v < max(1, WireVersion-1) || v > WireVersion+1 {
		return errs.New(errs.Version, "", "the caller speaks version %d of strake's services, this server %d", v, WireVersion).
			WithHint("upgrade the older of them; one version after another")
	}
	m, ok := req.(proto.Message)
	if !ok || reports[method] {
		return nil
	}
	if in := unknown(m.ProtoReflect()); in != "" {
		return errs.New(errs.Version, "", "the request has a field in %s that this server does not know", in).
			WithHint("upgrade the server, or use the older program")
	}
	return nil
}

// versionOf returns the version that a call carries.
func versionOf(ctx context.Context) int {
	list := metadata.ValueFromIncomingContext(ctx, wireKey)
	if len(list) == 0 {
		return 1
	}
	v, err := strconv.Atoi(list[0])
	if err != nil {
		return -1
	}
	return v
}

// unknown returns the name of a message with an unknown field, either m or one nested in it. It returns "" if
// there is none.
func unknown(m protoreflect.Message) (in string) {
	if len(m.GetUnknown()) > 0 {
		return string(m.Descriptor().Name())
	}
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case field.Message() == nil || field.IsMap(): // strake's maps have plain values
		case field.IsList():
			for i := 0; i < v.List().Len() && in == ""; i++ {
				in = unknown(v.List().Get(i).Message())
			}
		default:
			in = unknown(v.Message())
		}
		return in == ""
	})
	return in
}

// CheckedStream is a server's stream whose request is checked when it is received.
type CheckedStream struct {
	grpc.ServerStream
	Method string
}

// RecvMsg receives a request and checks it. The error is not yet converted to a gRPC status.
func (s *CheckedStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	return CheckCall(s.Context(), s.Method, m)
}
