package rpcnotice

import (
	"context"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

const (
	trailerKey = "strake-notice"
	// maxNotices bounds a List, whose command may run for months.
	maxNotices = 16
)

// Send adds a notice in ASCII to the reply of the call that a handler serves.
func Send(ctx context.Context, text string) {
	_ = grpc.SetTrailer(ctx, metadata.Pairs(trailerKey, text)) // It fails only if the caller is gone.
}

// List collects distinct notices. It is safe for concurrent use.
type List struct {
	mu    sync.Mutex
	texts []string // guarded by mu
}

type listKey struct{}

// Collect returns a context whose calls add their notices to the returned list.
func Collect(ctx context.Context) (context.Context, *List) {
	l := &List{}
	return context.WithValue(ctx, listKey{}, l), l
}

// Texts returns the notices in the order of their arrival.
func (l *List) Texts() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.texts)
}

func (l *List) add(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.texts) < maxNotices && !slices.Contains(l.texts, text) {
		l.texts = append(l.texts, text)
	}
}

// Receive is the client interceptor that Collect relies on.
func Receive(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	l, collects := ctx.Value(listKey{}).(*List)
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
