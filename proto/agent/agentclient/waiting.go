package agentclient

import (
	"cmp"
	"context"
	"time"
)

const (
	// A Conn with a logger reports a request after firstWaitLog, and then every waitLogInterval.
	firstWaitLog    = 10 * time.Second
	waitLogInterval = time.Minute
	// ReplyGrace is how long after a deadline the agent may take to report it.
	ReplyGrace = 250 * time.Millisecond
	// askTimeout bounds the call that asks the agent what a request is waiting for.
	askTimeout = 2 * time.Second
)

// WaitReason is the result of the waiting method.
type WaitReason struct {
	Reason string `json:"reason"`
}

// LogWhileWaiting logs what the caller is waiting for, until it calls stop.
func LogWhileWaiting(ctx context.Context, o Options, name string) (stop func()) {
	if o.Logger == nil {
		return func() {}
	}
	began := time.Now()
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(firstWaitLog, func() {
		for ctx.Err() == nil {
			if reason := queryWaitReason(ctx, o, name); ctx.Err() == nil {
				o.Logger.Warn("waiting", "dur", time.Since(began).Round(time.Second), "err", reason)
			}
			select {
			case <-ctx.Done():
			case <-time.After(waitLogInterval):
			}
		}
	})
	return func() {
		timer.Stop()
		cancel()
	}
}

// queryWaitReason asks the agent what a request is waiting for. It uses a new connection, since the caller's is blocked.
func queryWaitReason(ctx context.Context, o Options, name string) string {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	o.Logger = nil
	var result WaitReason
	conn, err := Dial(ctx, o)
	if err == nil {
		defer conn.Close()
		err = conn.Call(ctx, "waiting", map[string]string{"name": name}, &result)
	}
	if err != nil {
		return "the agent does not answer: " + err.Error()
	}
	return cmp.Or(result.Reason, "the agent gave no reason")
}
