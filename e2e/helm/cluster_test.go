package helm

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"strake/internal/discovery/etcdtest"
	"strake/internal/porttest"
)

var withKubernetes = flag.Bool("kubernetes", false, "build and run Helm, kube-apiserver and kube-controller-manager")

const pollInterval = 500 * time.Millisecond

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// tool builds a tool of another module, and returns its path.
func tool(t *testing.T, module, name string) string {
	t.Helper()
	cmd := exec.Command("go", "-C", module, "tool", "-n", name)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	check(t, err)
	return strings.TrimSpace(string(out))
}

// cluster is a control plane on loopback, with one Node object and no kubelet.
type cluster struct {
	dir, helm string
}

func startCluster(t *testing.T) cluster {
	c := cluster{dir: t.TempDir(), helm: tool(t, "../../deploy/helm/tool", "helm")}
	apiServer := tool(t, "../csi/kubernetes", "kube-apiserver")
	controllers := tool(t, "../csi/kubernetes", "kube-controller-manager")
	_, err := exec.LookPath("kubectl")
	check(t, err)
	cert, key, err := etcdtest.Certificate(c.dir)
	check(t, err)
	address, err := porttest.Reserve(t)
	check(t, err)
	host, port, _ := net.SplitHostPort(address)
	tokens := c.write(t, "tokens.csv", "admin-token,admin,admin,system:masters\n")
	kubeconfig := c.write(t, "kubeconfig", fmt.Sprintf(`apiVersion: v1
kind: Config
current-context: test
clusters: [{name: test, cluster: {server: "https://%s", certificate-authority: %q}}]
users: [{name: test, user: {token: admin-token}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
`, address, cert))

	c.spawn(t, apiServer, "--etcd-servers=http://"+etcdtest.Start(t, "http").Host,
		"--bind-address="+host, "--advertise-address="+host, "--secure-port="+port, "--permit-address-sharing", "--endpoint-reconciler-type=none",
		"--tls-cert-file="+cert, "--tls-private-key-file="+key, "--token-auth-file="+tokens, "--authorization-mode=RBAC", "--allow-privileged",
		"--service-account-key-file="+cert, "--service-account-signing-key-file="+key, "--service-account-issuer=https://"+address,
		"--service-cluster-ip-range=10.96.0.0/24", "--disable-admission-plugins=TaintNodesByCondition")
	await(t, "the API server is ready", func() bool {
		_, err := c.run(t.Context(), "kubectl", "get", "--raw=/readyz")
		return err == nil
	})
	c.spawn(t, controllers, "--kubeconfig="+kubeconfig, "--leader-elect=false", "--secure-port=0", "--kube-api-qps=200", "--kube-api-burst=200",
		"--controllers=daemonset,statefulset,deployment,replicaset,disruption,garbagecollector,serviceaccount,resourcequota")
	node := c.write(t, "node.yaml", "apiVersion: v1\nkind: Node\nmetadata: {name: gpu-1}\n")
	_, err = c.run(t.Context(), "kubectl", "create", "--filename", node)
	check(t, err)

	var running sync.WaitGroup
	running.Go(func() { c.markPodsReady(t.Context()) })
	t.Cleanup(running.Wait)
	return c
}

func (c cluster) write(t *testing.T, name, content string) string {
	path := filepath.Join(c.dir, name)
	check(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// spawn runs a server until the test ends. If the server ends earlier, the test fails with its log.
func (c cluster) spawn(t *testing.T, binary string, args ...string) {
	var running sync.WaitGroup
	running.Go(func() {
		cmd := exec.CommandContext(t.Context(), binary, args...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		out, err := cmd.CombinedOutput()
		if t.Context().Err() == nil {
			t.Errorf("%s ended: %v\n%s", binary, err, out)
		}
	})
	t.Cleanup(running.Wait)
}

// run runs a client of the cluster, without the user's configuration. An error includes what the client reported.
func (c cluster) run(ctx context.Context, program string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + c.dir, "KUBECONFIG=" + filepath.Join(c.dir, "kubeconfig")}
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w\n%s", filepath.Base(program), args, err, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// markPodsReady does kubelet's part for the pods that Helm waits for, until ctx ends.
// It repeats what fails, as when a pod was deleted meanwhile.
func (c cluster) markPodsReady(ctx context.Context) {
	const ready = `{"status":{"phase":"Running","conditions":[{"type":"Ready","status":"True","lastTransitionTime":"2020-01-01T00:00:00Z"}]}}`
	for ctx.Err() == nil {
		pending, _ := c.run(ctx, "kubectl", "get", "pods", "--all-namespaces", "--field-selector=status.phase=Pending",
			"--selector=app.kubernetes.io/component notin (meta, chunkd)",
			`--output=jsonpath={range .items[*]}{.metadata.namespace}/{.metadata.name} {end}`)
		for pod := range strings.FieldsSeq(pending) {
			namespace, name, _ := strings.Cut(pod, "/")
			_, _ = c.run(ctx, "kubectl", "patch", "pod", name, "--namespace", namespace, "--subresource=status", "--type=merge", "--patch", ready)
		}
		time.Sleep(2 * pollInterval)
	}
}

// await polls a condition until it holds, or the test has failed.
func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	t.Log("waiting until", what)
	for !holds() {
		if t.Failed() {
			t.FailNow()
		}
		time.Sleep(pollInterval)
	}
}
