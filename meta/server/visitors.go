package server

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/peer"

	"strake/internal/errs"
	"strake/proto/pb"
)

const (
	// maxVisitors bounds the records of each kind, and maxText each text in them, in bytes.
	maxVisitors = 256
	maxText     = 1024
	// keptRejection is for how long a rejection is reported. A server that keeps running, or
	// that systemd restarts, is rejected again well within it.
	keptRejection = 15 * time.Second
)

// visitors records, from the calls of chunk servers, what the state does not hold: servers
// that are rejected, and directories that a server runs without. The zero value is ready.
type visitors struct {
	mu       sync.Mutex
	rejected map[string]rejection            // guarded by mu: by data address
	unused   map[serverID][]*pb.UnusedDevice // guarded by mu: from the last heartbeat
}

// rejection is the latest refusal of a chunk server.
type rejection struct {
	address, why, hint string
	at                 time.Time
}

// serverCall is any request that a chunk server makes on its own behalf.
type serverCall interface{ GetDataAddress() string }

// answered takes the outcome of any call, and ignores those that are not a serverCall.
func (v *visitors) answered(ctx context.Context, req any, err error) {
	call, ok := req.(serverCall)
	if !ok {
		return
	}
	address := bounded(cmp.Or(call.GetDataAddress(), callerHost(ctx)))
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.rejected == nil {
		v.rejected, v.unused = map[string]rejection{}, map[serverID][]*pb.UnusedDevice{}
	}
	switch beat, isHeartbeat := req.(*pb.HeartbeatRequest); {
	case err == nil && isHeartbeat:
		delete(v.rejected, address)
		v.unused[serverID(beat.GetServer())] = beat.GetUnused()[:min(len(beat.GetUnused()), maxVisitors)]
	case rejects(err):
		now := time.Now()
		maps.DeleteFunc(v.rejected, func(_ string, r rejection) bool { return now.Sub(r.at) > keptRejection })
		if _, known := v.rejected[address]; known || len(v.rejected) < maxVisitors {
			v.rejected[address] = rejection{address, bounded(err.Error()), rejectionHint(err), now}
		}
	}
}

// rejectionHint is the advice for the operator of this cell, who may have started the
// metadata servers on the wrong directories.
func rejectionHint(err error) string {
	if errs.KindOf(err) == errs.WrongCell {
		return "if it belongs here, this metadata server started with an empty or wrong directory: stop it and mount the right one; " +
			"otherwise correct the chunk server's --cell. Keep its devices as they are"
	}
	return bounded(errs.HintOf(err))
}

// rejects reports whether an error refuses the server itself, so that a retry cannot help.
func rejects(err error) bool {
	switch errs.KindOf(err) {
	case errs.OK, errs.NotLeader, errs.Unavailable, errs.Deadline, errs.Canceled, errs.Closed, errs.NotFound:
		return false
	}
	return true
}

// rejections lists the servers that were rejected recently and not accepted since, by address.
func (v *visitors) rejections(now time.Time) (list []rejection) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, r := range v.rejected {
		if now.Sub(r.at) <= keptRejection {
			list = append(list, r)
		}
	}
	slices.SortFunc(list, func(a, b rejection) int { return strings.Compare(a.address, b.address) })
	return list
}

// unusedOf lists the directories that a server runs without.
func (v *visitors) unusedOf(id serverID) []*pb.UnusedDevice {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.unused[id]
}

// callerHost is the caller's host, for requests of older servers that name no address.
func callerHost(ctx context.Context) string {
	if p, ok := peer.FromContext(ctx); ok {
		if host, _, err := net.SplitHostPort(p.Addr.String()); err == nil {
			return host
		}
	}
	return "an unknown address"
}

// bounded shortens a text that came from another process.
func bounded(text string) string { return clip(text, maxText) }
