package csi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"strake/client"
	"strake/client/admin"
	"strake/e2e/inprocess"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network/memnet"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
)

const (
	ttl = 10 * time.Second
	mib = 1 << 20
)

type values = map[string]string

// fixture is a controller of a cell that runs on fake time.
type fixture struct {
	*testing.T
	*controller
	ctx     context.Context
	cluster *inprocess.Cell
	clock   *diskClock
}

// diskClock lets disks take time during calibration, which never ends otherwise. Later they
// take none, so that no goroutine sleeps on fake time while it holds a mutex.
type diskClock struct{ calibrating atomic.Bool }

func (*diskClock) Now() time.Time { return time.Now() }

func (c *diskClock) Sleep(d time.Duration) {
	if c.calibrating.Load() {
		time.Sleep(d)
	}
}

func run(t *testing.T, test func(f fixture)) {
	synctest.Test(t, func(t *testing.T) {
		clock := &diskClock{}
		disk := func(int) (vfs.FS, error) {
			return vfs.NewShape(memfs.New(memfs.Options{Capacity: 1 << 40}), vfs.ShapeSpec{Read: 60 * mib, Write: 60 * mib, IOPS: 4000}, clock), nil
		}
		cluster := inprocess.Start(t, inprocess.Options{Network: memnet.New(), Chunkds: 3, Disk: disk})
		test(fixture{T: t, cluster: cluster, clock: clock}.using(t.Context(), cluster.Dial()))
	})
}

func (f fixture) using(ctx context.Context, cell *client.Cell) fixture {
	f.ctx, f.controller = ctx, &controller{cell: cell, records: records{cell}, ttl: ttl, log: slog.New(slog.NewTextHandler(f.Output(), nil))}
	return f
}

// calibrate returns the bandwidth that can be reserved.
func (f fixture) calibrate() (capacity int64) {
	f.clock.calibrating.Store(true)
	_, err := f.cell.Calibrate(f.ctx, 0, 100*time.Millisecond)
	f.clock.calibrating.Store(false)
	f.ok(err)
	f.cluster.Eventually("all devices are measured", func() error {
		_, c, err := f.cell.Reservations(f.ctx, "")
		if capacity = c.Total.Bytes; c.Unmeasured > 0 || capacity == 0 {
			return fmt.Errorf("%+v", c)
		}
		return err
	})
	return capacity
}

func (f fixture) ok(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f fixture) refused(err error, code codes.Code, text string) {
	f.Helper()
	if err == nil || codeOf(errs.KindOf(err)) != code || !strings.Contains(err.Error(), text) {
		f.Fatalf("got %v (%v), want %v with %q", err, errs.KindOf(err), code, text)
	}
}

const (
	writeOnce = spec.VolumeCapability_AccessMode_SINGLE_NODE_WRITER
	readMany  = spec.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY
)

func block(mode spec.VolumeCapability_AccessMode_Mode) *spec.VolumeCapability {
	return &spec.VolumeCapability{AccessMode: &spec.VolumeCapability_AccessMode{Mode: mode}, AccessType: &spec.VolumeCapability_Block{Block: &spec.VolumeCapability_BlockVolume{}}}
}

// create takes a source as an ID, or "".
func (f fixture) create(name string, size int64, source string, parameters values) error {
	r := &spec.CreateVolumeRequest{Name: name, CapacityRange: &spec.CapacityRange{RequiredBytes: size}, Parameters: parameters, VolumeCapabilities: []*spec.VolumeCapability{block(writeOnce)}}
	if strings.Contains(source, "@") {
		r.VolumeContentSource = &spec.VolumeContentSource{Type: &spec.VolumeContentSource_Snapshot{Snapshot: &spec.VolumeContentSource_SnapshotSource{SnapshotId: source}}}
	} else if source != "" {
		r.VolumeContentSource = &spec.VolumeContentSource{Type: &spec.VolumeContentSource_Volume{Volume: &spec.VolumeContentSource_VolumeSource{VolumeId: source}}}
	}
	return second(f.CreateVolume(f.ctx, r))
}

func second[T any](_ T, err error) error { return err }

func (f fixture) delete(volume string) error {
	return second(f.DeleteVolume(f.ctx, &spec.DeleteVolumeRequest{VolumeId: volume}))
}

func (f fixture) publish(volume, node string, mode spec.VolumeCapability_AccessMode_Mode) error {
	return second(f.ControllerPublishVolume(f.ctx, &spec.ControllerPublishVolumeRequest{VolumeId: volume, NodeId: nodeID(f.cell.ID(), node), VolumeCapability: block(mode)}))
}

func (f fixture) unpublish(volume, node string) error {
	return second(f.ControllerUnpublishVolume(f.ctx, &spec.ControllerUnpublishVolumeRequest{VolumeId: volume, NodeId: nodeID(f.cell.ID(), node)}))
}

func (f fixture) modify(volume string, parameters values) error {
	return second(f.ControllerModifyVolume(f.ctx, &spec.ControllerModifyVolumeRequest{VolumeId: volume, MutableParameters: parameters}))
}

func (f fixture) snapshot(volume, name string) error {
	return second(f.CreateSnapshot(f.ctx, &spec.CreateSnapshotRequest{SourceVolumeId: volume, Name: name}))
}

func (f fixture) deleteSnapshot(snapshot string) error {
	return second(f.DeleteSnapshot(f.ctx, &spec.DeleteSnapshotRequest{SnapshotId: snapshot}))
}

// holds checks the volumes, snapshots and reservations of the cell.
func (f fixture) holds(want string) {
	f.Helper()
	var got []string
	volumes, err := f.cell.Volumes(f.ctx, "", false)
	f.ok(err)
	for _, v := range volumes {
		got = append(got, fmt.Sprintf("%s:%d", v.Name, v.Size/mib))
		snapshots, _, err := f.cell.Snapshots(f.ctx, v.Name, 0, 0, false)
		f.ok(err)
		for _, s := range snapshots {
			got = append(got, s.Name)
		}
	}
	reservations, _, err := f.cell.Reservations(f.ctx, "")
	f.ok(err)
	for _, r := range reservations {
		got = append(got, fmt.Sprintf("%s=%s/%d", r.Job, r.Class, r.Rate.Bytes))
	}
	if strings.Join(got, " ") != want {
		f.Fatalf("the cell holds %q, want %q", got, want)
	}
}

func TestAReservationLastsWhileItsVolumeIsPublished(t *testing.T) {
	run(t, func(f fixture) {
		f.calibrate()
		ctx, stopRenewing := context.WithCancel(f.ctx)
		go f.maintain(ctx)
		f.ok(f.create("v", mib, "", values{"class": " Inference", "bandwidth": "4KiB/s\n"}))
		f.holds("v:1")
		f.ok(errors.Join(f.publish("v", "a", readMany), f.publish("v", "b", readMany), f.unpublish("v", "a")))
		time.Sleep(3 * ttl)
		f.holds("v:1 csi:v=inference/4096")

		stopRenewing()
		time.Sleep(2 * ttl)
		f.holds("v:1")
		f.maintainAll(f.ctx)
		f.holds("v:1 csi:v=inference/4096")
		f.ok(f.unpublish("v", "b"))
		f.maintainAll(f.ctx)
		f.holds("v:1")
	})
}

func TestAReservationThatDoesNotFitIsRefused(t *testing.T) {
	run(t, func(f fixture) {
		tooMuch := values{"bandwidth": fmt.Sprint(4 * f.calibrate())}
		f.ok(f.create("v", mib, "", tooMuch))
		f.refused(f.publish("v", "a", writeOnce), codes.ResourceExhausted, "are free")
		f.ok(f.modify("v", values{"bandwidth": "4KiB"}))
		f.ok(f.publish("v", "b", writeOnce)) // node a did not get it
		f.refused(f.modify("v", tooMuch), codes.ResourceExhausted, "are free")
		f.holds("v:1 csi:v=training/4096")

		f.ok(f.modify("v", values{"bandwidth": "8KiB", "class": "inference"}))
		f.holds("v:1 csi:v=training/8192") // the device still uses its class
		f.ok(errors.Join(f.unpublish("v", "b"), f.publish("v", "b", writeOnce)))
		f.holds("v:1 csi:v=inference/8192")
		f.ok(f.modify("v", values{"class": "inference"}))
		f.holds("v:1")
	})
}

func TestSnapshotsOutliveTheirVolume(t *testing.T) {
	run(t, func(f fixture) {
		f.ok(errors.Join(f.create("v", mib, "", nil), f.snapshot("v", "s"), second(f.cell.CreateTags(f.ctx, "v@manual")), f.delete("v")))
		volumes, err := f.ListVolumes(f.ctx, &spec.ListVolumesRequest{})
		snapshots, snapshotsErr := f.ListSnapshots(f.ctx, &spec.ListSnapshotsRequest{})
		if f.ok(errors.Join(err, snapshotsErr)); len(volumes.Entries) != 0 || len(snapshots.Entries) != 2 {
			f.Fatalf("listed %v and %v", volumes, snapshots)
		}
		f.refused(f.publish("v", "a", writeOnce), codes.NotFound, "deleted")
		f.refused(f.snapshot("v", "late"), codes.NotFound, "deleted")
		f.refused(f.create("clone", mib, "v", nil), codes.NotFound, "deleted")
		f.refused(f.create("v", mib, "", nil), codes.AlreadyExists, "deleted")
		f.ok(errors.Join(f.publish("v@s", "a", readMany), f.unpublish("v@s", "a"), f.delete("v@s")))
		f.ok(errors.Join(f.create("restored", mib, "v@s", nil), f.deleteSnapshot("v@s")))
		f.holds("restored:1 v:1 v@manual")
		f.ok(f.cell.RemoveSnapshot(f.ctx, "v@manual"))
		f.maintainAll(f.ctx)
		f.holds("restored:1")
	})
}

func TestClaimsStayWithinTheirTenant(t *testing.T) {
	run(t, func(f fixture) {
		f.tenants.ByNamespace = values{"vision-dev": "vision"}
		f.ok(f.create("a", mib, "", values{claimNamespaceKey: "vision-dev"}))
		f.ok(f.create("b", mib, "", values{claimNamespaceKey: "vision-dev", "tenant": "speech", "k": "1", "m": "1"}))
		f.refused(f.create("c", mib, "speech/b", values{claimNamespaceKey: "vision"}), codes.InvalidArgument, "tenant speech")
		f.holds("speech/b:1 vision/a:1")
		if b, _ := f.cell.Volume(f.ctx, "speech/b"); b.K != 1 || b.M != 1 {
			f.Errorf("geometry %d+%d, want 1+1", b.K, b.M)
		}
	})
}

func TestABackupToolClonesAnyTenantsSnapshot(t *testing.T) {
	run(t, func(f fixture) {
		f.tenants.Backup = []string{"velero"}
		f.ok(errors.Join(f.create("v", mib, "", values{claimNamespaceKey: "vision"}), f.snapshot("vision/v", "s")))
		f.ok(f.create("copy", mib, "vision/v@s", values{claimNamespaceKey: "velero"}))
		f.ok(f.create("of-restored", mib, "velero/copy", values{claimNamespaceKey: "vision"}))
		f.refused(f.create("c", mib, "vision/v@s", values{claimNamespaceKey: "speech"}), codes.InvalidArgument, "tenant vision")
		f.refused(second(f.tenants.dataset("speech", "velero/copy@s")), codes.PermissionDenied, "")
	})
}

func TestAStorageClassChoosesTheTier(t *testing.T) {
	run(t, func(f fixture) {
		warm := values{"tier": "Warm", "bandwidth": "4KiB"}
		if r, err := f.GetCapacity(f.ctx, &spec.GetCapacityRequest{Parameters: warm}); err != nil || r.AvailableCapacity != 0 {
			f.Fatalf("an empty tier has %v, %v", r, err)
		}
		for range 3 {
			f.cluster.AddChunkdIn(layout.Warm)
		}
		f.cluster.WaitUp(f.cell, 6)
		f.calibrate()
		f.ok(errors.Join(f.create("hot", mib, "", nil), f.create("new", mib, "", warm), f.create("clone", mib, "hot", warm)))
		for _, name := range []string{"new", "clone"} {
			f.ok(f.publish(name, "a", writeOnce))
			if list, _, err := f.cell.Reservations(f.ctx, "csi:"+name); err != nil || list[0].Tier != "warm" {
				f.Errorf("%s reserves %+v, %v", name, list, err)
			}
		}
		f.refused(f.create("hot", mib, "", warm), codes.AlreadyExists, "another tier")
	})
}

func TestRefusedRequestsChangeNothing(t *testing.T) {
	run(t, func(f fixture) {
		f.ok(second(f.cell.CreateVolume(f.ctx, "theirs", client.VolumeOptions{Size: mib})))
		f.ok(f.write("theirs").Close())
		f.refused(f.create("theirs", mib, "", nil), codes.AlreadyExists, "not created for this claim")
		for key, value := range (values{"bandwith": "1G", "bandwidth": "1Gbit", "class": "fast", "k": "four", "m": "9", "tenant": "a/b", "overcommit": "perhaps", "on-full": "block",
			"cache-names": "2h", "read-ahead": "2MiB"}) {
			f.refused(f.create("v", mib, "", values{key: value}), codes.InvalidArgument, "")
		}
		f.refused(f.create("v", 1<<50, "", nil), codes.ResourceExhausted, "capacity")
		f.refused(f.create("v", 1<<62, "", nil), codes.OutOfRange, "limit")
		f.refused(f.publish("theirs", "a", spec.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER), codes.InvalidArgument, "one writer")
		f.ok(errors.Join(f.snapshot("theirs", "s"), f.publish("theirs", "a", readMany)))
		f.refused(f.publish("theirs", "b", writeOnce), codes.FailedPrecondition, "published to node a")
		f.refused(f.publish("theirs@s", "a", writeOnce), codes.InvalidArgument, "read-only")
		f.refused(f.delete("theirs"), codes.FailedPrecondition, "published")
		f.holds("theirs:1 theirs@s")
	})
}

func TestAnEvictedTagIsNotPublishedOrCloned(t *testing.T) {
	run(t, func(f fixture) {
		f.ok(errors.Join(f.create("v", mib, "", nil), second(f.cell.CreateTags(f.ctx, "v@old"))))
		f.cluster.Eventually("the tag is evicted", func() error {
			tag, err := f.cell.Snapshot(f.ctx, "v@old")
			return errors.Join(err, f.cell.EvictTag(f.ctx, tag, admin.Eviction{URL: "s3://bucket/prefix/", Digest: tag.Digest}))
		})
		f.refused(f.publish("v@old", "a", readMany), codes.Unavailable, "no policy")
		f.refused(f.create("restored", mib, "v@old", nil), codes.Unavailable, "no policy")
		f.holds("v:1 v@old")
	})
}

// write opens a volume as a node's daemon would, and writes to it.
func (f fixture) write(volume string) *client.Volume {
	v, err := f.cluster.Dial().Open(f.ctx, volume, client.OpenOptions{Write: true})
	f.ok(err)
	f.ok(second(v.WriteDurable(f.ctx, make([]byte, 4096), 0)))
	return v
}

// fuse is a network on which a process dies at a given write.
type fuse struct {
	client.Network
	left atomic.Int64 // writes until then; 0 or less: it does not die
	dead atomic.Bool
	die  func()
}

type fusedConn struct {
	net.Conn
	fuse *fuse
}

func (f *fuse) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := f.Network.Dial(ctx, address)
	return fusedConn{conn, f}, err
}

func (c fusedConn) Write(p []byte) (int, error) {
	if c.fuse.left.Add(-1) == 0 {
		c.fuse.dead.Store(true)
		c.fuse.die()
	}
	if c.fuse.dead.Load() {
		c.Close() // or gRPC retries in a busy loop, which stops fake time
		return 0, net.ErrClosed
	}
	return c.Conn.Write(p)
}

// killAt runs a call in a controller that dies at its n-th write, and reports whether it got that far.
func (f fixture) killAt(n int64, call func(fixture) error) (killed bool) {
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	cfg := f.cluster.Config(client.Config{})
	network := &fuse{Network: cfg.Network, die: cancel}
	cfg.Network = network
	cell, err := client.Dial(f.ctx, cfg)
	f.ok(err)
	synctest.Wait()
	network.left.Store(n)
	if err := call(f.using(ctx, cell)); !network.dead.Load() {
		f.ok(err)
	}
	killed = network.dead.Load()
	cell.Abandon()
	synctest.Wait()
	return killed
}

func TestEveryCallIsRepeatedAfterAKillAtAnyWrite(t *testing.T) {
	run(t, func(f fixture) {
		f.calibrate()
		var writer *client.Volume
		steps := []struct {
			call func(fixture) error
			want string
			then func()
		}{
			{call: func(f fixture) error { return f.create("v", mib, "", values{"bandwidth": "4KiB"}) }, want: "v:1"},
			{call: func(f fixture) error { return f.publish("v", "a", writeOnce) }, want: "v:1 csi:v=training/4096", then: func() { writer = f.write("v") }},
			{call: func(f fixture) error { return f.modify("v", values{"bandwidth": "8KiB"}) }, want: "v:1 csi:v=training/8192"},
			{call: func(f fixture) error { return f.snapshot("v", "s") }, want: "v:1 v@s csi:v=training/8192"},
			{call: func(f fixture) error { return f.create("c", 2*mib, "v", nil) }, want: "c:2 v:1 v@s csi:v=training/8192"},
			{call: func(f fixture) error { return f.unpublish("v", "a") }, want: "c:2 v:1 v@s", then: func() {
				if _, err := writer.WriteDurable(f.ctx, make([]byte, 4096), 0); err == nil {
					f.Fatal("the writer is not fenced")
				}
			}},
			{call: func(f fixture) error { return f.delete("v") }, want: "c:2 v:1 v@s"},
			{call: func(f fixture) error { return f.create("r", 2*mib, "v@s", nil) }, want: "c:2 r:2 v:1 v@s"},
			{call: func(f fixture) error { return f.deleteSnapshot("v@s") }, want: "c:2 r:2"},
			{call: func(f fixture) error { return errors.Join(f.delete("c"), f.delete("r")) }},
		}
		for n, killed := int64(1), true; killed; n++ {
			killed = false
			for _, step := range steps {
				killed = f.killAt(n, step.call) || killed
				f.ok(step.call(f))
				f.holds(step.want)
				if step.then != nil {
					step.then()
				}
			}
			if !killed && n < 10 {
				f.Fatalf("no call made %d writes", n)
			}
		}
	})
}
