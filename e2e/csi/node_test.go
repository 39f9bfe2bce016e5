package csi

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"

	"strake/client"
)

const (
	mib         = 1 << 20
	sampleBytes = 4 * mib
)

// importDataset creates a dataset with one file, "sample", that starts with its name.
func (w *world) importDataset(name string) {
	dir := w.t.TempDir()
	check(w.t, os.WriteFile(filepath.Join(dir, "sample"), []byte(name+strings.Repeat("x", sampleBytes)), 0o644))
	if tenant, _, found := strings.Cut(name, "/"); found {
		_, _ = w.cluster.Run(w.t.Context(), "tenant", "create", tenant, "--credentials", w.credentials("admin")) // It may exist already.
	}
	w.command("dataset", "import", name, dir, "--credentials", w.credentials("admin"))
}

func TestPodsKeepTheirVolumesWhileTheNodePluginRestarts(t *testing.T) {
	w, n := newWorldWithNode(t)
	w.importDataset("images@v1")
	disk := w.create("disk", 64*mib, capability("ext4", writeOnce), nil)
	dataset := volume{id: "images@v1", capability: capability("dataset", readMany)}
	diskPath, datasetPath := n.startPod(disk), n.startPod(dataset)

	n.killPlugin()
	check(t, writeDurably(diskPath+"/file", "written without a plugin"))
	w.expect(datasetPath+"/sample", "images@v1")

	n.restartPlugin()
	n.startPod(disk) // kubelet repeats its calls
	n.startPod(dataset)
	n.stopPod(disk)
	n.stopPod(dataset)
	if devices := n.devices(); len(devices) > 0 {
		t.Errorf("devices remain: %v", devices)
	}
	w.expect(n.startPod(disk)+"/file", "written without a plugin")
}

func TestANodeThatLostItsVolumeIsFenced(t *testing.T) {
	w, a := newWorldWithNode(t)
	b := w.newNode("b")
	v := w.create("disk", 64*mib, capability("ext4", writeOnce), nil)
	onA := a.startPod(v)
	check(t, writeDurably(onA+"/file", "from a"))
	wantCode(t, b.assign(v), codes.FailedPrecondition, a.id)
	wantCode(t, b.stage(v), codes.FailedPrecondition, "not published")

	check(t, a.revoke(v)) // Kubernetes has given up on node a, which still runs
	if err := writeDurably(onA+"/file", "too late"); err == nil {
		t.Fatal("the old node can still write")
	}
	onB := b.startPod(v)
	w.expect(onB+"/file", "from a")
	w.await("node a reports the failure", func() bool { return a.problem(v) == "DeviceFailed" })
	wantCode(t, a.publish(v, a.target(v)+"-2", false), codes.FailedPrecondition, "has failed")

	a.stopPod(v)
	wantCode(t, a.stage(v), codes.FailedPrecondition, "not published")
	check(t, writeDurably(onB+"/file", "from b"))
	if problem := b.problem(v); problem != "" {
		t.Errorf("node b reports %s", problem)
	}
}

func TestAVolumeMovesFromADeadNode(t *testing.T) {
	w, a := newWorldWithNode(t)
	b := w.newNode("b")
	v := w.create("disk", 320*mib, capability("xfs", writeOnce), nil)
	check(t, writeDurably(a.startPod(v)+"/file", "from a"))
	a.killPlugin()
	check(t, a.launcher.Kill())
	check(t, a.revoke(v))
	w.expect(b.startPod(v)+"/file", "from a")
}

func TestAVolumeThatHoldsAnythingIsNotFormatted(t *testing.T) {
	w, n := newWorldWithNode(t)
	v := w.create("raw", 64*mib, capability("ext4", writeOnce), nil)
	handle, err := w.cell.Open(t.Context(), v.id, client.OpenOptions{Write: true})
	check(t, err)
	_, err = handle.WriteAt([]byte{1}, 37*mib) // far from where blkid looks
	check(t, errors.Join(err, handle.Close()))
	check(t, n.assign(v))
	wantCode(t, n.stage(v), codes.FailedPrecondition, "no known file system")
	wantCode(t, n.publish(v, n.target(v), false), codes.FailedPrecondition, "not staged")
	n.stopPod(v)
	v.capability = capability("block", writeOnce)
	got, err := os.ReadFile(n.startPod(v))
	if want := strings.Repeat("\x00", 37*mib) + "\x01" + strings.Repeat("\x00", 27*mib-1); err != nil || string(got) != want {
		t.Errorf("the volume has changed (%v)", err)
	}

	other := w.create("ext4", 320*mib, capability("ext4", writeOnce), nil)
	check(t, writeDurably(n.startPod(other)+"/file", "kept"))
	n.stopPod(other)
	check(t, n.assign(other))
	wantCode(t, n.stage(volume{id: other.id, capability: capability("xfs", writeOnce)}), codes.FailedPrecondition, "holds ext4, not xfs")
	w.expect(n.startPod(other)+"/file", "kept")
}

// killDuring stages v, and kills the node plugin once a script that replaces one of its programs has run.
func (n *node) killDuring(v volume, program, script string) {
	fake, reached := filepath.Join(n.bin, program), filepath.Join(n.bin, "reached")
	check(n.t, os.WriteFile(fake, fmt.Appendf(nil, "#!/bin/sh\nPATH=${PATH#*:}\n%s\ntouch %s\nexec sleep infinity\n", script, reached), 0o755))
	staged := make(chan error)
	go func() { staged <- n.stage(v) }()
	n.await(program+" has run", func() bool { return os.Remove(reached) == nil })
	n.killPlugin()
	wantCode(n.t, <-staged, codes.Unavailable, "")
	check(n.t, os.Remove(fake))
	n.restartPlugin()
}

func TestStagingIsRepeatedAfterAKill(t *testing.T) {
	w, n := newWorldWithNode(t)
	const halfFormat = `for device; do :; done; head -c 100000 /dev/urandom | dd of="$device" conv=fsync`
	for i, step := range [][2]string{{"blkid", ""}, {"mkfs.ext4", halfFormat}, {"mkfs.ext4", `mkfs.ext4 "$@"`}, {"mount", ""}, {"mount", `mount "$@"`}} {
		v := w.create(fmt.Sprint("disk-", i), 64*mib, capability("ext4", writeOnce), nil)
		check(t, n.assign(v))
		n.killDuring(v, step[0], step[1])
		check(t, writeDurably(n.startPod(v)+"/file", "kept"))
		n.stopPod(v)
		w.expect(n.startPod(v)+"/file", "kept")
		n.stopPod(v)
	}

	// An unfinished format is no license to overwrite what a pod writes afterwards.
	v := w.create("raw", 64*mib, capability("ext4", writeOnce), nil)
	check(t, n.assign(v))
	n.killDuring(v, "mkfs.ext4", halfFormat)
	device := n.startPod(volume{id: v.id, capability: capability("block", writeOnce)})
	check(t, writeDurably(device, "kept"))
	wantCode(t, n.stage(v), codes.FailedPrecondition, "left unchanged")
	w.expect(device, "kept")
}

func TestReadersOfASnapshotSeeEverySyncedFile(t *testing.T) {
	w, a := newWorldWithNode(t)
	b := w.newNode("b")
	for _, form := range []string{"ext4", "xfs"} {
		source := w.create(form, 320*mib, capability(form, writeOnce), nil)
		dir := a.startPod(source)
		check(t, writeDurably(dir+"/file", "only in the journal"))
		shared := w.create(form+"-shared", 320*mib, capability(form, readMany), w.snapshot(source, "before-"+form))
		check(t, writeDurably(dir+"/file", "changed afterwards"))
		check(t, a.assign(shared))
		a.killDuring(shared, "mount", `mount "$@"`) // while it replays the journal
		wantCode(t, errors.Join(b.assign(shared), b.stage(shared)), codes.FailedPrecondition, "open for writing")
		for _, n := range []*node{a, b} {
			dir := n.startPod(shared)
			n.startPod(shared)
			w.expect(dir+"/file", "only in the journal")
			if err := writeDurably(dir+"/new", ""); !errors.Is(err, syscall.EROFS) {
				t.Errorf("%s: a write got %v", form, err)
			}
		}
		a.stopPod(shared)
		b.stopPod(shared)
	}
}

func TestASnapshotIsRestoredAfterItsVolumeIsDeleted(t *testing.T) {
	w, n := newWorldWithNode(t)
	v := w.create("disk", 320*mib, capability("xfs", writeOnce), nil)
	check(t, writeDurably(n.startPod(v)+"/file", "kept"))
	snapshot := w.snapshot(v, "monday")
	clone := w.create("clone", 320*mib, v.capability, &spec.VolumeContentSource{Type: &spec.VolumeContentSource_Volume{Volume: &spec.VolumeContentSource_VolumeSource{VolumeId: v.id}}})
	w.expect(n.startPod(clone)+"/file", "kept")
	n.stopPod(v)
	_, err := w.DeleteVolume(t.Context(), &spec.DeleteVolumeRequest{VolumeId: v.id})
	check(t, err)

	restored := w.create("restored", 640*mib, v.capability, snapshot)
	_, err = w.DeleteSnapshot(t.Context(), &spec.DeleteSnapshotRequest{SnapshotId: snapshot.GetSnapshot().SnapshotId})
	check(t, err)
	if _, err := w.cell.Volume(t.Context(), v.id); !errors.Is(err, client.ErrNotFound) {
		t.Errorf("the volume outlives its last snapshot: %v", err)
	}
	w.expect(n.startPod(restored)+"/file", "kept")
	if size := n.size(restored); size < 512*mib {
		t.Errorf("the restored file system has %d bytes", size)
	}
}

func (n *node) size(v volume) int64 {
	r, err := n.NodeGetVolumeStats(n.t.Context(), &spec.NodeGetVolumeStatsRequest{VolumeId: v.id, VolumePath: n.target(v)})
	check(n.t, err)
	return r.Usage[0].Total
}

func TestAVolumeGrowsWhileItIsInUse(t *testing.T) {
	w, n := newWorldWithNode(t)
	for _, form := range []string{"block", "xfs", "ext4"} {
		if allowed, _ := unix.PrctlRetInt(unix.PR_CAPBSET_READ, unix.CAP_SYS_RESOURCE, 0, 0, 0); form == "ext4" && allowed != 1 {
			t.Log("NOT CHECKED: growing a mounted ext4 needs CAP_SYS_RESOURCE")
			continue
		}
		v := w.create(form, 320*mib, capability(form, writeOnce), nil)
		n.startPod(v)
		before, larger := n.size(v), &spec.CapacityRange{RequiredBytes: 640 * mib}
		_, err := w.ControllerExpandVolume(t.Context(), &spec.ControllerExpandVolumeRequest{VolumeId: v.id, CapacityRange: larger})
		check(t, err)
		_, err = n.NodeExpandVolume(t.Context(), &spec.NodeExpandVolumeRequest{VolumeId: v.id, VolumePath: n.target(v), StagingTargetPath: n.staging(v), CapacityRange: larger})
		check(t, err)
		if after := n.size(v); after < before+300*mib {
			t.Errorf("%s grew from %d to %d bytes", form, before, after)
		}
	}
}

func TestOnlyOnePodsMountIsReadOnly(t *testing.T) {
	w, n := newWorldWithNode(t)
	v := w.create("disk", 64*mib, capability("ext4", writeOnce), nil)
	writer, reader := n.startPod(v), n.target(v)+"-reader"
	check(t, n.publish(v, reader, true))
	check(t, writeDurably(writer+"/file", "shared"))
	w.expect(n.path(reader, "file"), "shared")
	if err := writeDurably(n.path(reader, "file"), ""); !errors.Is(err, syscall.EROFS) {
		t.Errorf("a write got %v", err)
	}
}

func inline(namespace string, attributes ...string) volume {
	v := volume{id: "csi-0123abcd", capability: capability("", writeOnce),
		attributes: map[string]string{"csi.storage.k8s.io/ephemeral": "true", "csi.storage.k8s.io/pod.namespace": namespace}}
	for i := 0; i < len(attributes); i += 2 {
		v.attributes[attributes[i]] = attributes[i+1]
	}
	return v
}

func TestAnInlineVolumeReachesOnlyItsTenantsDatasets(t *testing.T) {
	w, n := newWorldWithNode(t, "--shared-tenant", "public", "--namespace-tenant", "vision-dev=vision")
	for _, name := range []string{"vision/images@v1", "speech/images@v1", "public/words@v1"} {
		w.importDataset(name)
	}
	for _, c := range [][3]string{
		{"vision", "images@v1", "vision/images@v1"},
		{"speech", " strake://images@v1/\n", "speech/images@v1"},
		{"vision-dev", "vision/images@v1", "vision/images@v1"},
		{"vision", "public/words@v1", "public/words@v1"},
	} {
		v := inline(c[0], "dataset", c[1])
		check(t, errors.Join(n.publish(v, n.target(v), false), n.publish(v, n.target(v), false)))
		w.expect(n.path(n.target(v), "sample"), c[2])
		check(t, n.unpublish(v, n.target(v)))
	}
	for _, c := range []struct {
		volume
		code codes.Code
	}{
		{inline("vision", "dataset", "speech/images@v1"), codes.PermissionDenied},
		{inline("vision", "dataset", "speech/absent@v1"), codes.PermissionDenied},
		{inline("", "dataset", "images@v1"), codes.PermissionDenied},
		{inline("vision", "dataset", "../speech/images@v1"), codes.InvalidArgument},
		{inline("vision", "dataset", "images@v1", "tenant", "speech"), codes.InvalidArgument},
		{inline("vision", "dataset", "images@v1; true"), codes.InvalidArgument},
		{inline("vision", "dataset", "images@v1", "class", "--direct"), codes.InvalidArgument},
		{inline("vision", "dataset", "images"), codes.InvalidArgument},
		{inline("vision", "dataset", "absent@v1"), codes.NotFound},
	} {
		wantCode(t, n.publish(c.volume, n.target(c.volume), false), c.code, "")
	}
}

func TestANodesCredentialsSufficeInACellWithTLS(t *testing.T) {
	needDevices(t)
	w := newWorld(t, true)
	n := w.newNode("a")
	w.importDataset("vision/images@v1")
	v := w.create("disk", 64*mib, capability("ext4", writeOnce), nil)
	dir := n.startPod(v)
	check(t, writeDurably(dir+"/file", "kept"))
	shared := w.create("shared", 64*mib, capability("ext4", readMany), w.snapshot(v, "monday"))
	w.expect(n.startPod(shared)+"/file", "kept")
	check(t, n.revoke(v))
	if err := writeDurably(dir+"/file", "too late"); err == nil {
		t.Error("the node is not fenced")
	}
	n.startAgent()
	dataset := inline("vision", "dataset", "images@v1")
	check(t, n.publish(dataset, n.target(dataset), true))
	w.expect(n.path(n.target(dataset), "sample"), "vision/images@v1")
	if r, err := n.NodeGetStorageHealth(t.Context(), &spec.NodeGetStorageHealthRequest{}); err != nil || len(r.BackendHealth) > 0 {
		t.Errorf("the cell's health: %v, %v", r, err)
	}
}

// startAgent returns a function that reports the bytes in the agent's cache.
func (n *node) startAgent() (cached func() int64) {
	n.agent = n.container("agent", "agent", "serve", "--tenant-sockets", "/run/strake-agent/tenants", "--cache-dir", n.t.TempDir(), "--cache-size", "16MiB")
	cached = func() int64 {
		var cache struct {
			Used int64 `json:"used_bytes"`
		}
		if out, err := n.run(n.strake, "cache", "show", "-o", "json"); err != nil || json.Unmarshal([]byte(out), &cache) != nil {
			return -1
		}
		return cache.Used
	}
	n.await("the agent answers", func() bool { return cached() >= 0 })
	return cached
}

func TestStartingAPodWarmsTheNodeCache(t *testing.T) {
	w, n := newWorldWithNode(t)
	w.importDataset("vision/images@v1")
	cached := n.startAgent()
	v := inline("vision", "dataset", "images@v1", "prefetch", "True")
	check(t, n.publish(v, n.target(v), true))
	w.await("the sample is cached without being read", func() bool { return cached() >= sampleBytes })
}

func TestADatasetIsMountedAgainAfterItsDaemonDied(t *testing.T) {
	w, n := newWorldWithNode(t)
	w.importDataset("images@v1")
	v := volume{id: "images@v1", capability: capability("dataset", readMany)}
	n.startPod(v)
	check(t, n.launcher.Kill())
	w.await("the node reports the failure", func() bool { return n.problem(v) == "MountFailed" })
	check(t, n.unpublish(v, n.target(v)))
	wantCode(t, n.stage(v), codes.Unavailable, "launcher")
	check(t, n.launcher.Restart())
	w.await("staging succeeds", func() bool { return n.stage(v) == nil })
	w.expect(n.startPod(v)+"/sample", "images@v1")
}

// BenchmarkCreateAndPublish takes 100 claims at once through the four calls that precede a pod's start.
func BenchmarkCreateAndPublish(b *testing.B) {
	const claims = 100
	for _, form := range []string{"controller", "block", "ext4"} {
		b.Run(form, func(b *testing.B) {
			w, n := newWorldWithNode(b)
			for round := 0; b.Loop(); round++ {
				var calls errgroup.Group
				for i := range claims {
					calls.Go(func() error {
						v, err := w.tryCreate(fmt.Sprintf("pvc-%d-%d", round, i), 1<<30, capability(strings.TrimPrefix(form, "controller"), writeOnce), nil)
						if err := errors.Join(err, n.assign(v)); err != nil || form == "controller" {
							return err
						}
						return errors.Join(n.stage(v), n.publish(v, n.target(v), false))
					})
				}
				check(b, calls.Wait())
			}
		})
	}
}

func TestAPublishedVolumesReadsCountAgainstItsReservation(t *testing.T) {
	w, n := newWorldWithNode(t)
	w.importDataset("images@v1")
	disk := w.create("disk", 64*mib, capability("ext4", writeOnce), nil)
	dataset := volume{id: "images@v1", capability: capability("dataset", readMany)}
	for _, v := range []volume{disk, dataset} {
		v.attributes = map[string]string{"bandwidth": "4KiB/s"}
		w.await("the reservation is admitted", func() bool { return n.assign(v) == nil })
		path := n.startPod(v)
		w.await("the reservation of "+v.id+" is bound", func() bool {
			if v.id == disk.id {
				check(t, writeDurably(path+"/file", "data"))
			} else {
				_, err := n.run("dd", "if="+filepath.Join(n.target(v), "sample"), "of=/dev/null", "bs=1M", "iflag=direct")
				check(t, err)
			}
			list, _, err := w.cell.Reservations(t.Context(), "")
			check(t, err)
			return list[0].Bound
		})
		n.stopPod(v)
	}
}
