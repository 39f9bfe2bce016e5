package chunkd

import (
	"context"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"strake/proto/filespb"
)

// nameCalls counts the calls that the chunk server's name servers have answered.
type nameCalls struct{ *prometheus.CounterVec }

func newNameCalls() nameCalls {
	return nameCalls{prometheus.NewCounterVec(prometheus.CounterOpts{Name: "strake_name_server_calls_total",
		Help: "Calls that the name server of a file system has answered."}, []string{"volume", "op"})}
}

// intercept is a grpc.UnaryServerInterceptor. It leaves out calls that fail, which may name any file system.
func (n nameCalls) intercept(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	reply, err := handler(ctx, request)
	r, isCall := request.(*filespb.Request)
	if !isCall || err != nil {
		return reply, err
	}
	message := r.ProtoReflect()
	if op := message.WhichOneof(message.Descriptor().Oneofs().ByName("op")); op != nil {
		n.WithLabelValues(strconv.FormatUint(r.FileSystem, 10), string(op.Name())).Inc()
	}
	return reply, nil
}
