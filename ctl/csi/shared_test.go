package csi

import (
	"testing"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"strake/client"
	"strake/client/filesys"
)

func shared() *spec.VolumeCapability {
	return &spec.VolumeCapability{AccessMode: &spec.VolumeCapability_AccessMode{Mode: spec.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER},
		AccessType: &spec.VolumeCapability_Mount{Mount: &spec.VolumeCapability_MountVolume{FsType: "ext4"}}} // the provisioner's default
}

func (f fixture) createShared(name string, parameters values) error {
	return second(f.CreateVolume(f.ctx, &spec.CreateVolumeRequest{Name: name, CapacityRange: &spec.CapacityRange{RequiredBytes: 8 * mib},
		Parameters: parameters, VolumeCapabilities: []*spec.VolumeCapability{shared()}}))
}

func (f fixture) publishShared(volume, node string) error {
	return second(f.ControllerPublishVolume(f.ctx, &spec.ControllerPublishVolumeRequest{VolumeId: volume, NodeId: nodeID(f.cell.ID(), node), VolumeCapability: shared()}))
}

func TestReadWriteManyIsAFileSystem(t *testing.T) {
	run(t, func(f fixture) {
		f.ok(f.createShared("runs", nil))
		f.ok(f.createShared("runs", nil))
		f.ok(f.createShared("kv", values{"cache": "true"}))
		if fs, err := f.cell.FileSystem(f.ctx, "kv"); err != nil || !fs.Cache {
			f.Fatal(fs, err)
		}
		f.ok(f.delete("kv"))
		f.ok(f.create("disk", mib, "", nil))
		f.ok(f.publishShared("runs", "a"))
		f.ok(f.publishShared("runs", "b"))
		f.ok(f.snapshot("runs", "monday"))
		f.refused(f.publishShared("disk", "a"), codes.InvalidArgument, "one writer")
		f.refused(f.publish("runs", "c", writeOnce), codes.InvalidArgument, "shared file system")
		f.refused(f.create("runs", 8*mib, "", nil), codes.AlreadyExists, "another kind")
		f.refused(f.create("copy", 8*mib, "runs@monday", nil), codes.InvalidArgument, "file system")
		f.refused(f.create("other", mib, "", values{"cache": "true"}), codes.InvalidArgument, "shared file system")
		grown, err := f.ControllerExpandVolume(f.ctx, &spec.ControllerExpandVolumeRequest{VolumeId: "runs", CapacityRange: &spec.CapacityRange{RequiredBytes: 16 * mib}})
		if err != nil || grown.NodeExpansionRequired {
			f.Fatal(grown, err)
		}
		f.holds("disk:1 runs:16 runs@monday")
		f.ok(f.unpublish("runs", "a"))
		f.refused(f.delete("runs"), codes.FailedPrecondition, "published")
		f.ok(f.unpublish("runs", "b"))
		f.ok(f.delete("runs"))
		f.ok(f.deleteSnapshot("runs@monday"))
		f.holds("disk:1")
	})
}

func TestAClaimTakesOverOnlyAnEmptyFileSystem(t *testing.T) {
	run(t, func(f fixture) {
		for _, name := range []string{"interrupted", "theirs"} {
			f.ok(second(f.cell.CreateFileSystem(f.ctx, name, client.FileSystemOptions{Size: 8 * mib})))
		}
		fs, err := filesys.Open(f.ctx, f.cell, "theirs", filesys.Options{})
		f.ok(err)
		defer fs.Close(f.ctx)
		f.ok(fs.Mkdir(f.ctx, "work", 0o755))
		f.cluster.Eventually("the claim is bound", func() error { return f.createShared("interrupted", nil) })
		f.cluster.Eventually("the name server has reported", func() error {
			if info, _ := f.cell.FileSystem(f.ctx, "theirs"); info.Names == 0 {
				return client.ErrUnavailable
			}
			return nil
		})
		f.refused(f.createShared("theirs", nil), codes.AlreadyExists, "not created for this claim")
	})
}
