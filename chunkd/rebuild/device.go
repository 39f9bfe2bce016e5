package rebuild

import (
	"cmp"
	"context"
	"log/slog"

	"golang.org/x/sync/errgroup"

	"strake/chunkd/format"
	"strake/chunkd/sched"
	"strake/chunkd/store"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/proto/blocksum"
	"strake/proto/blocksum/mismatch"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// RefToPB converts a shard reference for the metadata service.
func RefToPB(ref frame.ShardRef, device layout.DeviceID) *pb.ShardRef {
	return &pb.ShardRef{Segment: uint64(ref.Segment), Shard: uint32(ref.Shard), Generation: uint32(ref.Generation), Device: uint64(device)}
}

// Store is what rebuilds and scrubs need of a device's store; *store.Store implements it.
type Store interface {
	Superblock() format.Superblock
	Create(spec store.ShardSpec) error
	Fill(ref frame.ShardRef, units []store.Unit, turns store.Turns) error
	Record(ref frame.ShardRef, units []store.Unit) error
	Mend(ref frame.ShardRef, last layout.Seq, seal stripe.ShardSeal) error
	Delete(ref frame.ShardRef) error
	Discard(ref frame.ShardRef) error
	Read(ref frame.ShardRef, ranges []frame.ReadRange, dst []byte) (int, error)
	List(ref frame.ShardRef, from layout.Seq, most int) (headers []byte, count int, next layout.Seq, err error)
	Stat(ref frame.ShardRef) (store.Stat, error)
	Each(visit func(store.Stat) bool)
	CheckFile(ref frame.ShardRef) error
	CheckLength(ref frame.ShardRef) error
	Reopen(ref frame.ShardRef) error
	CheckDirectory()
	MoveLog()
	Err() error
}

var _ Store = (*store.Store)(nil)

// Device is one of a chunk server's devices.
type Device struct {
	ID     layout.DeviceID
	Store  Store
	Sched  sched.Scheduler
	Dir    vfs.FS       // its directory, for the scrub's cursor and findings; if nil, they are not saved
	Logger *slog.Logger // for wrong and missing blocks; may be nil

	tenant layout.TenantID // the tenant that its I/O is scheduled under; 0 means the default tenant
}

// record counts and logs a wrong block that work on this device has found.
func (d *Device) record(cause mismatch.Cause, at blocksum.Place, detail string) {
	mismatch.Found.Record(d.Logger, mismatch.Event{Cause: cause, At: at, Detail: detail})
}

// Read fills buf from a shard one quantum at a time, so that other requests are dispatched in
// between. When quanta are short it reads both halves concurrently, because otherwise the device would idle
// between quanta.
func (d *Device) Read(ctx context.Context, ref frame.ShardRef, at layout.ShardOffset, buf []byte) error {
	quantum := d.Sched.Quantum(false)
	if quantum == sched.Quantum || len(buf) <= quantum {
		return d.readQuanta(ctx, ref, at, buf, false)
	}
	half := (len(buf)/quantum + 1) / 2 * quantum
	var second errgroup.Group
	second.Go(func() error { return d.readQuanta(ctx, ref, at+layout.ShardOffset(half), buf[half:], true) })
	return cmp.Or(d.readQuanta(ctx, ref, at, buf[:half], false), second.Wait())
}

// readQuanta reads buf one quantum at a time. If part is set, the scheduler counts even the first
// quantum as part of another operation.
func (d *Device) readQuanta(ctx context.Context, ref frame.ShardRef, at layout.ShardOffset, buf []byte, part bool) (err error) {
	var one [1]frame.ReadRange
	work := func() { _, err = d.Store.Read(ref, one[:], buf[:one[0].Length]) }
	for ; len(buf) > 0 && err == nil; part = true {
		tag := d.background(false, min(len(buf), d.Sched.Quantum(false)))
		tag.Part, one[0] = part, frame.ReadRange{Offset: at, Length: uint32(tag.Bytes)}
		if refused := d.Sched.Do(ctx, tag, work); refused != nil {
			return refused
		}
		at, buf = at+layout.ShardOffset(tag.Bytes), buf[tag.Bytes:]
	}
	return err
}

// fillSlots dispatches the pieces of one Fill to the device's scheduler, in sequence.
type fillSlots struct {
	dev  *Device
	do   func(tag sched.Tag, work func()) error // waits for a dispatch slot until the task is canceled
	part bool
}

func (d *Device) slots(ctx context.Context) *fillSlots {
	return &fillSlots{dev: d, do: func(tag sched.Tag, work func()) error { return d.Sched.Do(ctx, tag, work) }}
}

// Piece implements store.Turns.
func (t *fillSlots) Piece() int { return sched.WriteQuantum(t.dev.Sched, t.dev.background(true, 0)) }

// Turn implements store.Turns.
func (t *fillSlots) Turn(n int, work func() error) (err error) {
	tag := t.dev.background(true, n)
	tag.Part, t.part = t.part, true
	if bad := t.do(tag, func() { err = work() }); bad != nil {
		return bad
	}
	return err
}

// Wait implements store.Turns: nothing is in flight.
func (t *fillSlots) Wait() error { return nil }

func (d *Device) background(write bool, n int) sched.Tag {
	return sched.Tag{Class: layout.ClassBackground, Tenant: cmp.Or(d.tenant, layout.DefaultTenantID), Write: write, Upkeep: true, Bytes: n}
}
