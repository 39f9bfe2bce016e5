package fleet

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/wire"
	"strake/proto/pb"
)

const (
	// maxRejections limits the records of each kind.
	maxRejections = 256
	// keptRejection is how long a rejection is reported. A server that keeps running, or
	// that systemd restarts, is rejected again well within that time.
	keptRejection = 15 * time.Second
)

// Rejections records, from the calls of chunk servers, what the state does not hold: servers
// that are rejected, and configured directories that a running server does not use. The zero value is ready.
type Rejections struct {
	mu       sync.Mutex
	rejected map[string]Rejection                   // guarded by mu: by data address
	unused   map[layout.ServerID][]*pb.UnusedDevice // guarded by mu: from the last heartbeat
}

// Rejection is the latest refusal of a chunk server.
type Rejection struct {
	Address, Why, Hint string
	at                 time.Time
}

// serverCall is any request that a chunk server makes on its own behalf.
type serverCall interface{ GetDataAddress() string }

// Record records the outcome of a call, if it is a chunk server's.
func (v *Rejections) Record(ctx context.Context, req any, err error) {
	call, ok := req.(serverCall)
	if !ok {
		return
	}
	address := wire.Bounded(cmp.Or(call.GetDataAddress(), wire.CallerHost(ctx), "an unknown address"))
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.rejected == nil {
		v.rejected, v.unused = map[string]Rejection{}, map[layout.ServerID][]*pb.UnusedDevice{}
	}
	switch beat, isHeartbeat := req.(*pb.HeartbeatRequest); {
	case err == nil && isHeartbeat:
		delete(v.rejected, address)
		v.unused[layout.ServerID(beat.GetServer())] = beat.GetUnused()[:min(len(beat.GetUnused()), maxRejections)]
	case rejects(err):
		now := time.Now()
		maps.DeleteFunc(v.rejected, func(_ string, r Rejection) bool { return now.Sub(r.at) > keptRejection })
		if _, known := v.rejected[address]; known || len(v.rejected) < maxRejections {
			v.rejected[address] = Rejection{address, wire.Bounded(err.Error()), rejectionHint(err), now}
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
	return wire.Bounded(errs.HintOf(err))
}

// rejects reports whether an error refuses the server itself, so that a retry cannot help.
func rejects(err error) bool {
	switch errs.KindOf(err) {
	case errs.OK, errs.NotLeader, errs.Unavailable, errs.Deadline, errs.Canceled, errs.Closed, errs.NotFound:
		return false
	}
	return true
}

// Recent lists the servers that were rejected recently and not accepted since, by address.
func (v *Rejections) Recent(now time.Time) (list []Rejection) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, r := range v.rejected {
		if now.Sub(r.at) <= keptRejection {
			list = append(list, r)
		}
	}
	slices.SortFunc(list, func(a, b Rejection) int { return strings.Compare(a.Address, b.Address) })
	return list
}

// UnusedDevices lists the configured directories that a running server does not use.
func (v *Rejections) UnusedDevices(id layout.ServerID) []*pb.UnusedDevice {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.unused[id]
}
