package kubelet

import (
	"fmt"
	"strings"
	"testing"
)

// jobScript keeps a lock and three files open, and uses the files in rounds until /data/stop exists. It ends at the first error.
const jobScript = `
exec 3>>/data/log 4>>/shared/log 5>/shared/lock
flock 5
round=0
until [[ -e /data/stop ]]; do
  round=$((round + 1))
  echo $round >&3
  echo $round >&4
  [[ $(</images/train/cat.txt) == "a cat" ]]
  sync /data/log /shared/log
  sleep 0.2
done
echo $round >/data/rounds
`

// job is a pod on node a that runs jobScript, and a pod on node b that shares its file system.
type job struct{ pod, rival pod }

func startJob(t *testing.T) job {
	claim(t, "job", "strake", "ReadWriteOnce")
	claim(t, "job-shared", "strake", "ReadWriteMany")
	j := job{
		pod: pod{name: "job", node: "a", security: "fsGroup: 2000",
			volumes: map[string]string{"data": ofClaim("job"), "shared": ofClaim("job-shared"), "images": ofDriver("dataset: images@v1")}},
		rival: pod{name: "rival", node: "b", volumes: map[string]string{"shared": ofClaim("job-shared")}},
	}
	startPods(t, j.pod, j.rival)
	j.pod.sh(t, "(set -e"+jobScript+") </dev/null &>/tmp/errors &")
	j.pod.await(t, "the job has begun", "cat /tmp/errors; test -s /data/log")
	j.goesOn(t, "its start")
	return j
}

// goesOn waits for two more rounds, and checks that the job still has its lock.
func (j job) goesOn(t *testing.T, after string) {
	t.Helper()
	rounds := j.pod.sh(t, "wc -l </data/log")
	await(t, "the job goes on after "+after, func() error {
		expect(t, "the job's errors after "+after, j.pod.sh(t, "cat /tmp/errors"), "")
		_, err := j.pod.try("(( $(wc -l </data/log) > " + rounds + " + 1 ))")
		return err
	})
	expect(t, "another node's flock after "+after, j.rival.sh(t, "flock --nonblock /shared/lock echo free || echo held"), "held")
}

// finish ends the job, and checks that both of its logs have every round.
func (j job) finish(t *testing.T) {
	j.pod.sh(t, "touch /data/stop")
	j.pod.await(t, "the job has ended", "test -s /data/rounds")
	j.pod.sh(t, "cmp /data/log <(seq $(</data/rounds))")
	expect(t, "the log on the other node", j.rival.sh(t, "flock /shared/lock cat /shared/log"), j.pod.sh(t, "cat /data/log"))
	kubectl(t, "delete", "--timeout=8m", "pod/job", "pod/rival", "pvc/job", "pvc/job-shared")
}

// testRestartAndUpgrade replaces all of the driver but its launchers under a job. The job's mounts must get the new program.
func testRestartAndUpgrade(t *testing.T) {
	j := startJob(t)
	kubectl(t, "delete", "pods", "-n", "strake", "--selector=app.kubernetes.io/component=csi-node", "--field-selector=spec.nodeName=a")
	awaitInstallation(t)
	j.goesOn(t, "a restart of the node plugin")
	expect(t, "the mounts with the next program", upgradedMounts(t), "0")

	kubectl(t, "set", "image", "-n", "strake", "daemonset/strake-csi-launcher", "launcher=strake-csi:next")
	kubectl(t, "set", "image", "-n", "strake", "daemonset/strake-csi-node", "driver=strake-csi:next")
	kubectl(t, "set", "image", "-n", "strake", "daemonset/strake-agent", "agent=strake:next")
	for _, daemons := range []string{"strake-csi-node", "strake-agent"} {
		kubectl(t, "rollout", "status", "-n", "strake", "daemonset/"+daemons, "--timeout=8m")
	}
	awaitUpgradedMounts(t)
	j.goesOn(t, "an upgrade")
	j.finish(t)
}

func awaitUpgradedMounts(t *testing.T) {
	await(t, "both of the job's mounts run the next program", func() error {
		if count := upgradedMounts(t); count != "2" {
			return fmt.Errorf("%s do", count)
		}
		return nil
	})
}

// upgradedMounts counts the mounts of node a whose processes, the standby too, run the program of the images "next".
func upgradedMounts(t *testing.T) string {
	launcher := fieldOf(t, "pods -n strake --selector=app.kubernetes.io/component=csi-launcher --field-selector=spec.nodeName=a", "{.items[0].metadata.name}")
	const versions = `for p in /proc/[0-9]*; do grep -qzx mount $p/cmdline && $p/exe version; done 2>/dev/null; true`
	const processesPerMount = 2
	out := kubectl(t, "exec", "-n", "strake", launcher, "--", "sh", "-c", versions)
	return fmt.Sprint(strings.Count(out, "99.0.0") / processesPerMount)
}
