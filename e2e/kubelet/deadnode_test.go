package kubelet

import (
	"fmt"
	"strings"
	"testing"
)

// TestUpgradeWithADeadNode upgrades under a job, while a node is dead and no administrator has tainted or removed it.
func TestUpgradeWithADeadNode(t *testing.T) {
	c := startCluster(t)
	installChart(t)
	j := startJob(t)
	spare := c.startNode(t, "spare")
	awaitField(t, "-n strake daemonsets", "{.items[*].status.numberAvailable}", "4 4 4")
	spare.kill(t)
	awaitField(t, "-n strake daemonsets", "{.items[*].status.numberUnavailable}", "1 1 1")

	helm(t, "upgrade", "--set", "meta.imageTag=next,chunkd.imageTag=next")
	for _, servers := range []string{"strake-meta", "strake-chunkd"} {
		run(t, manifests+"/rollout.sh", servers, "-n", "strake")
	}
	helm(t, "upgrade", "--set", "image.tag=next")
	awaitLiveDaemons(t, "next")
	awaitUpgradedMounts(t)
	j.goesOn(t, "an upgrade")

	// The dead node uses up this limit, as it does that of the kustomize base in a small cluster.
	helm(t, "upgrade", "--set", "meta.imageTag=next,chunkd.imageTag=next,nodes.maxUnavailable=1")
	for _, daemons := range []string{"strake-csi-node", "strake-agent"} {
		run(t, manifests+"/rollout.sh", daemons, "-n", "strake")
	}
	awaitLiveDaemons(t, "current")
	j.goesOn(t, "a rollback of the nodes")
	j.finish(t)
}

// awaitLiveDaemons returns when the node plugins and agents of the three live nodes are ready, with the images of a tag.
func awaitLiveDaemons(t *testing.T, tag string) {
	t.Helper()
	const states = `{range .items[*]}{.spec.containers[0].image}={.status.conditions[?(@.type=="Ready")].status};{end}`
	for component, image := range map[string]string{"csi-node": "strake-csi", "agent": "strake"} {
		pods := "pods -n strake --field-selector=spec.nodeName!=spare --selector=app.kubernetes.io/component=" + component
		awaitField(t, pods, states, strings.Repeat(fmt.Sprintf("%s:%s=True;", image, tag), 3))
	}
}
