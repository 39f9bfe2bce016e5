package scrub

import (
	"context"
	"math"
	"slices"
	"time"

	"strake/chunkd/rebuild"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
)

// inventoryRetry paces the attempts to take an inventory. They end only with the server or the device.
var inventoryRetry = task.Backoff{First: 100 * time.Millisecond, Max: reportRetry}

// Inventory returns the state of a device's inventory. The caller must not change it.
func (sc *Scrubber) Inventory(device layout.DeviceID) *pb.Inventory {
	if inventory, done := sc.inventories.Load(device); done {
		return inventory.(*pb.Inventory)
	}
	return &pb.Inventory{}
}

// takeInventory reports the shards that a device has lost while its server was down (I5 in doc.go). Unlike a sweep,
// it deletes nothing, so its duration does not depend on the number of orphans.
func (sc *Scrubber) takeInventory(d *rebuild.Device) {
	_ = inventoryRetry.Retry(sc.ctx, task.Real, func() (retry bool, err error) { // Each failure is logged here.
		inventory, err := sc.inventory(sc.ctx, d)
		if err == nil {
			sc.inventories.Store(d.ID, inventory)
		}
		retry = err != nil && d.Store.Err() == nil && sc.ctx.Err() == nil
		if retry {
			sc.log.Warn("cannot scan for missing shards", "device", d.ID, "err", err)
		}
		return retry, err
	})
}

// inventory makes one attempt.
func (sc *Scrubber) inventory(ctx context.Context, d *rebuild.Device) (*pb.Inventory, error) {
	reports, unfinalized, err := sc.absentShards(ctx, d)
	if err != nil {
		return nil, err
	}
	damaged, err := missingFiles(d)
	if err != nil {
		return nil, err
	}
	for _, r := range damaged {
		if st, _ := d.Store.Stat(refFromPB(r.Shard)); st.State != store.StateFinalized {
			unfinalized = append(unfinalized, r.Shard)
		}
	}
	if !sc.reportMissing(ctx, d, append(reports, damaged...)) {
		return nil, errs.New(errs.Unavailable, "", "the metadata leader has not accepted the reports")
	}
	return &pb.Inventory{Done: true, Unfinalized: unfinalized}, d.Store.Err()
}

// absentShards returns reports of the shards that the metadata places on a device, and that its index lacks. It also
// lists those of them that are not finalized.
func (sc *Scrubber) absentShards(ctx context.Context, d *rebuild.Device) (reports []*pb.ShardReport, unfinalized []*pb.ShardRef, _ error) {
	// The request names no shards, so the replies name all that are placed on the device, a page at a time.
	req := &pb.CheckShardsRequest{Server: uint64(sc.cfg.Server), Device: uint64(d.ID), Through: math.MaxUint64}
	for {
		reply, err := sc.checkShards(ctx, req)
		if err != nil {
			return nil, nil, err
		}
		reports = append(reports, missingFrom(d.Store, reply.Missing)...)
		for _, r := range missingFrom(d.Store, reply.Unfinalized) {
			r.Kind = uint32(errs.Corrupt) // Only this kind makes the leader have the segment sealed.
			reports, unfinalized = append(reports, r), append(unfinalized, r.Shard)
		}
		if max(len(reply.Missing), len(reply.Unfinalized)) < sweepPage {
			return reports, unfinalized, nil
		}
		for _, ref := range slices.Concat(reply.Missing, reply.Unfinalized) {
			req.After = max(req.After, ref.Segment)
		}
	}
}
