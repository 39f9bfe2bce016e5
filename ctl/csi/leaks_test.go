package csi

import (
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"strake/client"
)

func TestAHandleDoesNotDeleteALaterVolumeOfItsName(t *testing.T) {
	run(t, func(f fixture) {
		f.ok(errors.Join(f.create("v", mib, "", nil), f.cell.RemoveVolume(f.ctx, "v", true)))
		f.ok(second(f.cell.CreateVolume(f.ctx, "v", client.VolumeOptions{Size: 2 * mib})))
		f.ok(errors.Join(f.unpublish("v", "a"), f.delete("v")))
		f.holds("v:2")
		f.ok(errors.Join(f.publish("v", "a", writeOnce), f.unpublish("v", "a"), f.delete("v"))) // as after a restore
		f.holds("")
	})
}

func TestADeletedClaimGetsNoMoreSnapshots(t *testing.T) {
	run(t, func(f fixture) {
		f.ok(errors.Join(f.create("v", mib, "", nil), f.snapshot("v", "s")))
		f.ok(errors.Join(f.cell.SetPolicy(f.ctx, client.Policy{Volume: "v", Every: time.Hour, Keep: 1}), f.delete("v")))
		f.refused(second(f.cell.Policy(f.ctx, "v")), codes.NotFound, "")
		f.ok(second(f.cell.Snapshot(f.ctx, "v@s")))
	})
}

func TestARefusedCloneLeavesNothing(t *testing.T) {
	run(t, func(f fixture) {
		f.ok(f.create("v", mib, "", nil))
		f.refused(f.create("clone", 1<<50, "v", nil), codes.ResourceExhausted, "capacity")
		f.holds("v:1")
	})
}

func TestUnpublishingLeavesNothing(t *testing.T) {
	run(t, func(f fixture) {
		f.calibrate()
		f.ok(errors.Join(f.create("v", mib, "", values{"bandwidth": "4KiB"}), f.publish("v", "a", readMany)))
		f.ok(errors.Join(second(f.cell.CreateSnapshots(f.ctx, "v@"+readersSnapshot)), f.unpublish("v", "a")))
		f.holds("v:1")
		f.ok(errors.Join(f.publish("v", "a", writeOnce), f.cell.RemoveVolume(f.ctx, "v", true), f.unpublish("v", "a")))
		f.holds("")
	})
}
