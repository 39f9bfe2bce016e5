package kubelet

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
)

// This file has what a user does with kubectl.

func tryKubectl(args ...string) (string, error) { return output(exec.Command("kubectl", args...)) }

func kubectl(t *testing.T, args ...string) string {
	t.Helper()
	return run(t, append([]string{"kubectl"}, args...)...)
}

func apply(t *testing.T, format string, args ...any) {
	t.Helper()
	cmd := exec.Command("kubectl", "apply", "--filename=-")
	cmd.Stdin = strings.NewReader(fmt.Sprintf(format, args...))
	_, err := output(cmd)
	check(t, err)
}

// field evaluates a JSONPath expression. An object may have flags, as in "pod/name -n strake".
func field(object, path string) (string, error) {
	return tryKubectl(append([]string{"get", "--output=jsonpath=" + path}, strings.Fields(object)...)...)
}

func fieldOf(t *testing.T, object, path string) string {
	t.Helper()
	value, err := field(object, path)
	check(t, err)
	return value
}

func awaitField(t *testing.T, object, path, want string) {
	t.Helper()
	await(t, object+" has "+path, func() error {
		got, err := field(object, path)
		if err == nil && got != want {
			err = fmt.Errorf("got %q, want %q", got, want)
		}
		return err
	})
}

// claim creates a claim. more has further fields of its specification.
func claim(t *testing.T, name, class, mode string, more ...string) {
	t.Helper()
	apply(t, `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: %s}
spec: {storageClassName: %s, accessModes: [%s], resources: {requests: {storage: 512Mi}}, %s}
`, name, class, mode, strings.Join(more, ", "))
}

// pod is a user's pod, which does nothing until the test runs a command in it. It does not run as root.
type pod struct {
	name, node string
	// volumes has the source of each volume, by the name of the top-level directory on which it is mounted.
	volumes map[string]string
	// security has further fields of the pod's security context, and container those of its container.
	security, container string
}

func ofClaim(name string) string { return "persistentVolumeClaim: {claimName: " + name + "}" }

func ofDriver(attributes string) string {
	return "csi: {driver: strake, readOnly: true, volumeAttributes: {" + attributes + "}}"
}

// spec returns the pod's specification on one line.
func (p pod) spec() string {
	var volumes, mounts []string
	for name, source := range p.volumes {
		volumes = append(volumes, fmt.Sprintf("{name: %s, %s}", name, source))
		mounts = append(mounts, fmt.Sprintf("{name: %s, mountPath: /%s}", name, name))
	}
	place := "strake.test/role: worker"
	if p.node != "" {
		place = "kubernetes.io/hostname: " + p.node
	}
	container := fmt.Sprintf(`{name: main, image: "strake-csi:current", command: [sleep, infinity], volumeMounts: [%s], %s}`, strings.Join(mounts, ", "), p.container)
	return fmt.Sprintf("{nodeSelector: {%s}, terminationGracePeriodSeconds: 1, containers: [%s], volumes: [%s], "+
		"securityContext: {runAsUser: 1000, runAsGroup: 1000, %s}}", place, container, strings.Join(volumes, ", "), p.security)
}

// startPods creates pods, and waits until all of them run.
func startPods(t *testing.T, pods ...pod) {
	t.Helper()
	for _, p := range pods {
		apply(t, "apiVersion: v1\nkind: Pod\nmetadata: {name: %s}\nspec: %s\n", p.name, p.spec())
	}
	for _, p := range pods {
		awaitField(t, "pod/"+p.name, "{.status.phase}", "Running")
	}
}

func (p pod) try(script string) (string, error) {
	return tryKubectl("exec", p.name, "--", "bash", "-euo", "pipefail", "-c", script)
}

// sh runs a script in the pod, and returns its output.
func (p pod) sh(t *testing.T, script string) string {
	t.Helper()
	out, err := p.try(script)
	check(t, err)
	return out
}

// await runs a script in the pod until it succeeds.
func (p pod) await(t *testing.T, what, script string) {
	t.Helper()
	await(t, what, func() error { _, err := p.try(script); return err })
}

func (p pod) delete(t *testing.T) {
	t.Helper()
	kubectl(t, "delete", "pod", p.name, "--timeout=8m")
}

// awaitInstallation returns when the cell is healthy, and all pods of the driver are ready.
func awaitInstallation(t *testing.T) {
	t.Helper()
	for _, servers := range []string{"strake-meta", "strake-chunkd"} {
		awaitField(t, "-n strake statefulset/"+servers, "{.status.readyReplicas}", "3")
	}
	for _, daemons := range []string{"strake-agent", "strake-csi-launcher", "strake-csi-node"} {
		awaitField(t, "-n strake daemonset/"+daemons, "{.status.numberReady}", "3")
	}
	awaitField(t, "-n strake deployment/strake-csi-controller", "{.status.readyReplicas}", "2")
	await(t, "the cell is healthy", func() error {
		_, err := tryKubectl("exec", "-n", "strake", "strake-meta-0", "--", "/strake", "status")
		return err
	})
}
