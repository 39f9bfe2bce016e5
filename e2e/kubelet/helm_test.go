package kubelet

import (
	"os"
	"strings"
	"testing"
)

const chart = "../../deploy/helm/strake"

func helm(t *testing.T, verb string, more ...string) {
	t.Helper()
	run(t, append([]string{"helm", verb, "strake", chart, "-n", "strake", "-f", "testdata/values.yaml"}, more...)...)
}

// ofServers evaluates a JSONPath expression for each of the cell's pods.
func ofServers(t *testing.T, path string) string {
	return fieldOf(t, "pods -n strake --selector=statefulset.kubernetes.io/pod-name", "{.items[*]."+path+"}")
}

// installChart installs the chart as docs/guides/helm.md says, and imports the datasets.
func installChart(t *testing.T) {
	kubectl(t, "create", "namespace", "strake")
	kubectl(t, "label", "namespace", "strake", "pod-security.kubernetes.io/enforce=privileged")
	run(t, manifests+"/secrets.sh", os.Getenv("STRAKE_CREDENTIALS"), "-n", "strake")
	helm(t, "install")
	awaitInstallation(t)
	importImages(t)
}

// TestHelm takes the steps of docs/guides/helm.md under a job that must see no error: an upgrade, an uninstall and a reinstall.
func TestHelm(t *testing.T) {
	startCluster(t)
	installChart(t)
	j := startJob(t)

	before := ofServers(t, "metadata.uid")
	helm(t, "upgrade", "--set", "meta.imageTag=next,chunkd.imageTag=next", "--wait")
	expect(t, "the servers' pods after helm upgrade", ofServers(t, "metadata.uid"), before)
	for _, servers := range []string{"strake-meta", "strake-chunkd"} {
		run(t, manifests+"/rollout.sh", servers, "-n", "strake")
	}
	expect(t, "the servers' images", ofServers(t, "spec.containers[0].image"), strings.TrimSpace(strings.Repeat("strake:next ", 6)))
	helm(t, "upgrade", "--set", "image.tag=next", "--wait")
	awaitUpgradedMounts(t)
	j.goesOn(t, "an upgrade")

	run(t, "helm", "uninstall", "strake", "-n", "strake")
	awaitField(t, "pods -n strake --selector=statefulset.kubernetes.io/pod-name", "{.items[*].metadata.name}", "")
	helm(t, "install", "--set", "image.tag=next")
	awaitInstallation(t)
	j.goesOn(t, "a reinstall")
	j.finish(t)
}
