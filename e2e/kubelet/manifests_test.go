package kubelet

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// fill writes a file of random bytes with its checksum into /data, and syncs both. verify checks them.
const (
	fill   = "cd /data; head -c 8M /dev/urandom >weights; sha256sum weights >sum; sync weights sum ."
	verify = "cd /data; sha256sum --check sum"
)

// TestManifests installs the kustomize base as the manual says. Its parts share the cluster, and the last one kills a node.
func TestManifests(t *testing.T) {
	c := startCluster(t)
	kubectl(t, "apply", "--filename", manifests+"/csi/namespace.yaml")
	run(t, manifests+"/secrets.sh", os.Getenv("STRAKE_CREDENTIALS"), "-n", "strake")
	kubectl(t, "apply", "--kustomize", "testdata/overlay")
	awaitInstallation(t)
	kubectl(t, "apply", "--filename", "testdata/classes.yaml")
	importImages(t)

	t.Run("a claim, its snapshot and its move", testClaimAndSnapshot)
	t.Run("expansion", testExpansion)
	t.Run("ReadWriteMany", testReadWriteMany)
	t.Run("fsGroup on shared claims", testFSGroup)
	t.Run("inline volumes", testInlineVolumes)
	t.Run("locked memory", testLockedMemory)
	t.Run("benchmark", testBenchmark)
	t.Run("restart and upgrade", testRestartAndUpgrade)
	t.Run("a node dies", c.testDeadNode)
}

// importImages creates a dataset for the users' namespace, and one that it must not see.
func importImages(t *testing.T) {
	images := t.TempDir()
	writeFile(t, filepath.Join(images, "train/cat.txt"), "a cat")
	run(t, "strake", "tenant", "create", "vision")
	run(t, "strake", "tenant", "create", "speech")
	run(t, "strake", "dataset", "import", "vision/images@v1", images)
	run(t, "strake", "dataset", "import", "speech/words@v1", images)
}

// volumeOf returns the name that a claim's volume has in the cell.
func volumeOf(t *testing.T, claim string) string {
	return fieldOf(t, "pv/"+fieldOf(t, "pvc/"+claim, "{.spec.volumeName}"), "{.spec.csi.volumeHandle}")
}

func testClaimAndSnapshot(t *testing.T) {
	claim(t, "checkpoints", "strake", "ReadWriteOnce")
	writer := pod{name: "writer", node: "a", volumes: map[string]string{"data": ofClaim("checkpoints")}, security: "fsGroup: 2000"}
	startPods(t, writer)
	writer.sh(t, fill)
	kubectl(t, "apply", "--filename", "testdata/snapshot.yaml")
	awaitField(t, "volumesnapshot/epoch-10", "{.status.readyToUse}", "true")
	writer.sh(t, "echo later >/data/later") // It is not synced, so only a clean unmount keeps it.

	writer.delete(t)
	writer.node = "b"
	claim(t, "restored", "strake", "ReadOnlyMany", "dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: epoch-10}")
	restored := map[string]string{"data": ofClaim("restored")}
	readers := []pod{{name: "reader-a", node: "a", volumes: restored}, {name: "reader-b", node: "b", volumes: restored}}
	startPods(t, append(readers, writer)...)
	writer.sh(t, verify)
	expect(t, "the last write before the move", writer.sh(t, "cat /data/later"), "later")
	for _, reader := range readers {
		reader.sh(t, verify+"; test ! -e later")
	}

	volumes := []string{volumeOf(t, "checkpoints"), volumeOf(t, "restored")}
	kubectl(t, "delete", "--timeout=8m", "pod/writer", "pod/reader-a", "pod/reader-b", "pvc/checkpoints", "pvc/restored", "volumesnapshot/epoch-10")
	await(t, "the cell has removed both volumes", func() error {
		list := run(t, "strake", "volume", "ls", "-o", "json")
		if strings.Contains(list, `"`+volumes[0]+`"`) || strings.Contains(list, `"`+volumes[1]+`"`) {
			return fmt.Errorf("it has %s", list)
		}
		return nil
	})
}

// testExpansion uses XFS, because ext4 cannot grow while it is mounted on a machine that withholds CAP_SYS_RESOURCE.
func testExpansion(t *testing.T) {
	claim(t, "growing", "xfs", "ReadWriteOnce")
	claim(t, "growing-shared", "strake", "ReadWriteMany")
	p := pod{name: "growing", node: "a", volumes: map[string]string{"data": ofClaim("growing"), "shared": ofClaim("growing-shared")}, security: "fsGroup: 2000"}
	startPods(t, p)
	p.sh(t, fill)
	for _, name := range []string{"growing", "growing-shared"} {
		kubectl(t, "patch", "pvc", name, "--patch", `{"spec": {"resources": {"requests": {"storage": "1Gi"}}}}`)
	}
	awaitField(t, "pvc/growing pvc/growing-shared", "{.items[*].status.capacity.storage}", "1Gi 1Gi")
	for _, dir := range []string{"/data", "/shared"} {
		p.await(t, dir+" has grown", "(( $(df --block-size=1M --output=size "+dir+" | tail -1) > 900 ))")
	}
	p.sh(t, verify)
	p.delete(t)
}

func testReadWriteMany(t *testing.T) {
	claim(t, "runs", "strake", "ReadWriteMany")
	volumes := map[string]string{"data": ofClaim("runs")}
	a, b := pod{name: "rank-0", node: "a", volumes: volumes}, pod{name: "rank-1", node: "b", volumes: volumes}
	startPods(t, a, b)
	a.sh(t, fill+"; echo 0 >count")
	b.sh(t, verify)

	const count = `cd /data; for i in {1..50}; do flock lock sh -c 'n=$(cat count); echo $((n + 1)) >count'; done`
	done := make(chan error, 1)
	go func() {
		_, err := a.try(count)
		done <- err
	}()
	b.sh(t, count)
	check(t, <-done)
	expect(t, "the count of both nodes", a.sh(t, "cat /data/count"), "100")
	kubectl(t, "delete", "--timeout=8m", "pod/rank-0", "pod/rank-1", "pvc/runs")
}

// testFSGroup checks what the manual says: kubelet applies fsGroup to the claims that list ReadWriteOnce.
func testFSGroup(t *testing.T) {
	claim(t, "many", "strake", "ReadWriteMany")
	claim(t, "once", "strakefs", "ReadWriteOnce")
	claim(t, "both", "strake", "ReadWriteOnce, ReadWriteMany")
	p := pod{name: "grouped", node: "a", volumes: map[string]string{"many": ofClaim("many"), "once": ofClaim("once"), "both": ofClaim("both")}}
	const groups = "stat -c %g /{many,once,both}/file | xargs"
	p.security = "fsGroup: 2000"
	startPods(t, p)
	expect(t, "the groups of new files", p.sh(t, "touch /{many,once,both}/file; "+groups), "1000 2000 2000")

	p.sh(t, "chgrp 1000 /{once,both}/file")
	p.delete(t)
	p.security = "fsGroup: 2000, fsGroupChangePolicy: OnRootMismatch"
	startPods(t, p)
	expect(t, "the groups after a start with OnRootMismatch", p.sh(t, groups), "1000 1000 1000")

	p.delete(t)
	p.security = "fsGroup: 2000"
	startPods(t, p)
	expect(t, "the groups after a start without it", p.sh(t, groups), "1000 2000 2000")
	p.delete(t)
}

func testInlineVolumes(t *testing.T) {
	p := pod{name: "trainer", node: "b", container: "env: [{name: STRAKE_AGENT, value: /agent/agent.sock}]",
		volumes: map[string]string{"images": ofDriver(`dataset: images@v1, prefetch: "true"`), "agent": ofDriver(`agent: "true"`)}}
	startPods(t, p)
	expect(t, "a sample", p.sh(t, "cat /images/train/cat.txt"), "a cat")
	list := p.sh(t, "/strake dataset ls")
	if !strings.Contains(list, "images") || strings.Contains(list, "words") {
		t.Errorf("the pod should see only its tenant's dataset, and lists:\n%s", list)
	}
	p.delete(t)
}

// testLockedMemory checks what the manual says: without root, IPC_LOCK has no effect, and containerd's limit applies.
func testLockedMemory(t *testing.T) {
	p := pod{name: "pinning", node: "a", container: "securityContext: {capabilities: {add: [IPC_LOCK]}}"}
	startPods(t, p)
	expect(t, "the effective capabilities", p.sh(t, "grep CapEff /proc/1/status | cut -f2"), "0000000000000000")
	expect(t, "the limit in KiB", p.sh(t, "ulimit -l"), "4321")
	p.delete(t)
}

func (c *cluster) testDeadNode(t *testing.T) {
	claim(t, "state", "strake", "ReadWriteOnce")
	claim(t, "logs", "strake", "ReadWriteMany")
	p := pod{name: "server-0", volumes: map[string]string{"data": ofClaim("state"), "logs": ofClaim("logs")}, security: "fsGroup: 2000"}
	apply(t, `
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: server}
spec:
  selector: {matchLabels: {app: server}}
  template: {metadata: {labels: {app: server}}, spec: %s}
`, p.spec())
	awaitField(t, "pod/server-0", "{.status.phase}", "Running")
	p.sh(t, fill+"; echo started >/logs/log")
	p.sh(t, "flock /logs/lock sh -c 'touch /logs/held; exec sleep infinity' </dev/null &>/dev/null &")
	p.await(t, "the pod holds its lock", "test -e /logs/held")

	dead := fieldOf(t, "pod/server-0", "{.spec.nodeName}")
	survivor := map[string]string{"a": "b", "b": "a"}[dead]
	c.nodes[dead].kill(t)
	kubectl(t, "taint", "node", dead, "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute")
	awaitField(t, "pod/server-0", "{.spec.nodeName} {.status.phase}", survivor+" Running")
	p.sh(t, verify+"; "+fill)
	expect(t, "the log", p.sh(t, "flock /logs/lock cat /logs/log"), "started")

	// The controller's pods are spread over the nodes, and the dead one must not count as a node that has none.
	kubectl(t, "rollout", "restart", "-n", "strake", "deployment/strake-csi-controller")
	kubectl(t, "rollout", "status", "-n", "strake", "deployment/strake-csi-controller", "--timeout=8m")
}
