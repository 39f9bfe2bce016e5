package sched

import (
	"context"
	"time"

	"strake/chunkd/sched/mclock"
	"strake/internal/layout"
	"strake/internal/qos"
)

// OwnKey is the flow of a store's own I/O. It is in the background class, and has no tenant.
var OwnKey = mclock.Key{Class: layout.ClassBackground}

// TrialKey is the flow of calibration, which has no class or tenant. It has the background weight, but not the
// background limit, which would be mistaken for the device's capacity.
var TrialKey = mclock.Key{Class: layout.ClassDefault}

// Own adapts a QoS to store.Queue. Writes of the log and the index, and moves from the log to data files,
// share a flow with the default weight. At the background weight, writers would wait for their log records
// long after their units were dispatched.
type Own struct{ *QoS }

// UrgentKey is the flow of rebuilds of data that is close to being lost. It has the default weight and a
// reservation on each device (see chunkd). The background limit does not apply to it.
var UrgentKey = mclock.Key{Class: layout.ClassBackground, Tenant: layout.UrgentTenantID}

// NewOwn returns the scheduler for a device and its store.
func NewOwn(opts mclock.Options) Own {
	q := Own{NewQoS(opts)}
	for key, weight := range map[mclock.Key]int{OwnKey: qos.DefaultWeight, UrgentKey: qos.DefaultWeight, TrialKey: qos.Defaults(layout.ClassBackground).Weight} {
		if err := q.SetFlow(key, qos.Params{Weight: weight}); err != nil {
			panic(err) // a new scheduler cannot reject these
		}
	}
	return q
}

// Piece returns the maximum number of bytes to write in one dispatch.
func (q Own) Piece() int { return q.Quantum(true) }

// dispatchTimeout bounds the store's wait for a dispatch slot. The slot's holder may be waiting for a shard
// that the store has locked: see store.Queue.
const dispatchTimeout = 100 * time.Millisecond

// Turn runs work, which writes n bytes, in a dispatch slot or after dispatchTimeout.
func (q Own) Turn(n int, work func()) {
	tag := Tag{Class: OwnKey.Class, Tenant: OwnKey.Tenant, Write: true, Bytes: n, Deadline: time.Now().Add(dispatchTimeout)}
	if q.Do(context.Background(), tag, work) != nil {
		work() // the wait timed out, or the queue is full
	}
}
