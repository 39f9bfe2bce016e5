package rpc

import (
	"context"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// This file carries a message for the user from a server to a command, along with the reply to
// any unary call. It uses a gRPC trailer.

const (
	trailerKey = "strake-notice"
	// maxNotices bounds the notices of a command, which may run for months.
	maxNotices = 16
)

// SendNotice adds a notice in ASCII to the reply of the call that a handler serves.
func SendNotice(ctx context.Context, text string) {
	_ = grpc.SetTrailer(ctx, metadata.Pairs(trailerKey, text)) // It fails only if the caller is gone.
}

// Notices collects distinct notices. It is safe for concurrent use.
type Notices struct {
	mu    sync.Mutex
	texts []string // guarded by mu
}

type noticesKey struct{}

// CollectNotices returns a context whose calls add their notices to the returned list.
func CollectNotices(ctx context.Context) (context.Context, *Notices) {
	l := &Notices{}
	return context.WithValue(ctx, noticesKey{}, l), l
}

// Texts returns the notices in the order of their arrival.
func (l *Notices) Texts() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.texts)
}

func (l *Notices) add(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.texts) < maxNotices && !slices.Contains(l.texts, text) {
		l.texts = append(l.texts, text)
	}
}

// ReceiveNotices is the client interceptor that CollectNotices relies on.
func ReceiveNotices(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	l, collects := ctx.Value(noticesKey{}).(*Notices)
	if !collects {
		return invoke(ctx, method, req, reply, conn, opts...)
	}
	var trailer metadata.MD
	err := invoke(ctx, method, req, reply, conn, append(slices.Clip(opts), grpc.Trailer(&trailer))...)
	for _, text := range trailer.Get(trailerKey) {
		l.add(text)
	}
	return err
}
