package helm

import (
	"strings"
	"testing"

	"strake/internal/skiptest"
)

const (
	launcher = "daemonset/strake-csi-launcher"
	// values asks for more chunk servers than the default, and for a size that the API server rewrites as 1536Gi.
	values = `
cell: {address: "etcd://etcd.infra:2379/prod"}
image: {tag: v1}
chunkd: {replicas: 9, storage: {className: local, size: 1.5TiB}}
nodes: {tolerations: [{key: gpu, operator: Exists, value: ""}]}
storageClass: {parameters: {k: 4}}
`
	serverCount = 3 + 9
)

// TestChart runs its cases one after another, because a cluster can have only one release with the CSI driver.
func TestChart(t *testing.T) {
	if !*withKubernetes {
		skiptest.RunBy(t, "test-kubernetes")
	}
	c := startCluster(t)
	for _, test := range []struct {
		name, namespace, values string
		run                     func(*release)
	}{
		{"AnUpgradeReplacesNoServerOrLauncher", "upgrade", values, testUpgrade},
		{"AnEditOfTheLauncherCanBeOverridden", "edit", values, testEditedLauncher},
		{"AnUpgradeNeedsConfirmationToDoHarm", "risks", values, testRisks},
		{"ImmutableFieldsAreRefusedBeforeAnyChange", "immutable", values, testImmutableFields},
		{"UninstallKeepsTheDataAndTheMounts", "uninstall", values, testUninstall},
		{"PodSecurityIsChecked", "security", values, testPodSecurity},
		{"AKustomizeInstallationIsTakenOver", "strake", "", testTakeover},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := c.newRelease(t, test.namespace, test.values)
			defer r.remove()
			test.run(r)
		})
	}
}

func testUpgrade(r *release) {
	r.expectNote(r.apply("--wait"), "secrets.sh ~/strake-credentials -n upgrade")
	pods := r.awaitCount(serverCount+1, "pods", servers)
	for _, tag := range []string{"v2", "v3"} {
		notes := r.apply("--wait", "--set=image.tag="+tag)
		r.expectNote(notes, "rollout.sh strake-chunkd -n upgrade")
		r.expectNote(notes, "-n upgrade strake-meta-0 -- /strake cell finalize")
		r.expect("the launcher's image", r.image(launcher), "strake-csi:"+tag)
		r.expect("the chunk servers' image", r.image("statefulset/strake-chunkd"), "strake:"+tag)
	}
	const moves = "may come back in another zone or rack"
	r.expectNote(r.apply("--dry-run=server", "--set=topology.rackLabel=example.com/rack"), moves)
	if notes := r.apply("--dry-run=server"); strings.Contains(notes[strings.LastIndex(notes, "NOTES:"):], moves) {
		r.t.Errorf("the notes announce moves although the labels are the same:\n%s", notes)
	}
	for _, revision := range []string{"2", "1"} {
		_, err := r.tryHelm("rollback", "storage", revision, "--wait")
		check(r.t, err)
		r.expect("the launcher's image", r.image(launcher), "strake-csi:v"+revision)
	}
	r.awaitControllers()
	r.expect("the pods", r.identities("pods", servers), pods)
	r.expectNote(r.apply("--set=meta.replicas=5"), "meta add strake-meta-4.strake-meta.upgrade.svc:7400")
}

func testEditedLauncher(r *release) {
	r.apply()
	r.apply()
	pods := r.awaitCount(serverCount+1, "pods", servers)
	r.kubectl("set", "image", launcher, "launcher=strake-csi:patched")
	r.apply("--force-conflicts", "--wait=legacy", "--set=image.tag=v2")
	r.apply("--wait", "--set=image.tag=v3")
	r.expect("the launcher's image", r.image(launcher), "strake-csi:v3")
	r.awaitControllers()
	r.expect("the pods", r.identities("pods", servers), pods)
}

func testRisks(r *release) {
	r.apply()
	r.refuse("meta.replicas falls from 3 to 1", "--set=meta.replicas=1")
	r.refuse("Stop all servers of strake-chunkd", "--set=cell.enabled=false")
	r.refuse("Remove the CSI controller", "--set=csi.enabled=false")
	r.refuse("Change cell.address", "--set=cell.address=etcd://etcd:2379/prod")
	r.refuse("Change csi.kubeletDir", "--set=csi.kubeletDir=/data/kubelet")
	r.refuse("burst buffer", "--set=agent.buffer.enabled=false")
	r.refuse("nodes.nodeSelector excludes", "--set=nodes.nodeSelector.gpu=true")
	r.refuse("nodes.tolerations excludes", "--set-json=nodes.tolerations=[]")
	r.refuse("nodes.affinity excludes", "--set-json=nodes.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution="+
		`{"nodeSelectorTerms": [{"matchExpressions": [{"key": "gpu", "operator": "Exists"}]}]}`)
	r.refuse("Check that you passed your values file", "--values", r.write(r.t, "defaults.yaml", "chunkd: {replicas: 8}"))

	confirm := r.refuse("chunkd.replicas falls from 9 to 8", "--set=chunkd.replicas=8")
	r.refuse("falls from 9 to 7", "--set=chunkd.replicas=7", confirm)
	r.apply("--set=chunkd.replicas=8", confirm)
	r.awaitCount(serverCount, "pods", servers)
	r.apply(`--set-json=nodes.tolerations=[{"operator": "Exists"}]`) // More servers and more nodes need no confirmation.
	r.refuse("falls from 9 to 8", "--set=chunkd.replicas=8", `--set-json=nodes.tolerations=[{"operator": "Exists"}]`, confirm)
}

func testImmutableFields(r *release) {
	r.apply()
	pods := r.awaitCount(serverCount+1, "pods", servers)
	r.refuse(`set chunkd.storage to {className: "local", size: 1536Gi}`, "--set=image.tag=v2", "--set=chunkd.storage.size=2Ti")
	r.refuse("kubectl delete statefulset strake-meta -n immutable --cascade=orphan", "--set=meta.storage.className=other")
	r.refuse(`set storageClass.parameters to {"k":"4"}`, "--set=storageClass.parameters.k=8")
	r.refuse("kubectl delete storageclass strake", "--set=storageClass.reclaimPolicy=Retain")

	r.kubectl("delete", "statefulset", "strake-chunkd", "--cascade=orphan")
	r.kubectl("delete", "storageclass", "strake")
	r.apply("--set=chunkd.storage.size=2Ti", "--set=storageClass.parameters.k=8")
	r.awaitControllers()
	r.expect("the pods", r.identities("pods", servers), pods)
}

func testUninstall(r *release) {
	r.apply()
	r.apply("--set=image.tag=v2", "--wait")
	claims := r.awaitCount(serverCount, "persistentvolumeclaims")
	pods := r.awaitCount(3, "pods", nodeSide)
	_, err := r.tryHelm("uninstall", "storage", "--wait")
	check(r.t, err)
	r.expect("the pods that are left", r.awaitCount(3, "pods"), pods)
	r.kubectl("get", "configmap/strake", "csidriver/strake", "resourcequota/strake-critical-pods")

	r.refuse("Start no server for the claim device-strake-chunkd-8", "--set=chunkd.replicas=8")
	r.apply("--set=image.tag=v2", "--wait")
	r.awaitCount(serverCount+1, "pods", servers)
	r.expect("the claims", r.identities("persistentvolumeclaims"), claims)
	r.expect("the nodes' pods", r.identities("pods", nodeSide), pods)

	r.remove()
	r.awaitCount(0, "pods")
	r.expect("the claims", r.identities("persistentvolumeclaims"), claims)
}

func testPodSecurity(r *release) {
	const label = "pod-security.kubernetes.io/enforce"
	r.expectNote(r.apply("--dry-run=server"), "kubectl label namespace security "+label+"=privileged")
	r.kubectl("label", "namespace", "security", label+"=restricted")
	r.refuse("kubectl label --overwrite namespace security " + label + "=privileged")
	r.apply("--set=csi.enabled=false")
	r.awaitCount(serverCount, "pods") // The servers alone need no privileges.
}

func testTakeover(r *release) {
	r.kubectl("apply", "--kustomize", "../../deploy/kubernetes")
	pods := r.awaitCount(3+8+1, "pods", servers)
	r.apply("--take-ownership", "--server-side=false")
	r.apply("--set=image.tag=v2", "--wait=legacy")
	r.expect("the launcher's image", r.image(launcher), "strake-csi:v2")
	r.awaitControllers()
	r.expect("the pods", r.identities("pods", servers), pods)
}
