package kubelet

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"strake/internal/discovery/etcdtest"
	"strake/internal/skiptest"
)

// controlAddress is that of the Service "kubernetes". etcd and the name server listen there too.
const controlAddress = "10.96.0.1"

// cluster is Kubernetes with three nodes. The namespace "vision" is the default, and has the users' objects.
type cluster struct {
	dir    string
	images string
	nodes  map[string]*node
}

// startCluster starts the nodes "storage", "a" and "b". A test may add the node "spare".
func startCluster(t *testing.T) *cluster {
	work := os.Getenv("STRAKE_KUBELET_DIR")
	if work == "" {
		skiptest.RunBy(t, "test-kubelet")
	}
	dir, err := os.MkdirTemp(work, filepath.Base(work)+"-")
	check(t, err)
	c := &cluster{dir: dir, images: filepath.Join(dir, "images.tar"), nodes: map[string]*node{}}
	t.Setenv("HOME", dir)
	t.Setenv("PATH", program("")+":"+os.Getenv("PATH"))
	t.Setenv("KUBECONFIG", filepath.Join(dir, "kubeconfig"))
	t.Setenv("STRAKE_CREDENTIALS", filepath.Join(dir, "credentials"))
	t.Setenv("STRAKE_CELL", "etcd://"+controlAddress+":2379/prod")

	writeImages(t, c.images)
	c.startControlPlane(t)
	for _, name := range []string{"storage", "a", "b"} {
		c.startNode(t, name)
	}
	t.Cleanup(func() { c.reportFailure(t) })
	for name := range c.nodes {
		awaitField(t, "node/"+name, `{.status.conditions[?(@.type=="Ready")].status}`, "True")
	}
	c.addDisks(t)
	return c
}

// spawn runs a program until the test ends.
func (c *cluster) spawn(t *testing.T, name string, args ...string) {
	log, err := os.Create(filepath.Join(c.dir, name+".log"))
	check(t, err)
	defer log.Close()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = log, log
	check(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
}

// servingCertificate is the file in which the API server leaves its certificate and that of its own CA.
func (c *cluster) servingCertificate() string { return filepath.Join(c.dir, "apiserver.crt") }

// kubeconfig returns the configuration of the administrator or of a node, whose name is also the token.
func (c *cluster) kubeconfig(t *testing.T, user string) string {
	return fmt.Sprintf(`apiVersion: v1
kind: Config
current-context: test
clusters: [{name: test, cluster: {server: "https://%s", certificate-authority-data: %s}}]
users: [{name: test, user: {token: %s}}]
contexts: [{name: test, context: {cluster: test, user: test, namespace: vision}}]
`, controlAddress, run(t, "base64", "--wrap=0", c.servingCertificate()), user)
}

func (c *cluster) startControlPlane(t *testing.T) {
	etcd := "http://" + controlAddress + ":2379"
	c.spawn(t, "etcd", "etcd", "--data-dir", filepath.Join(c.dir, "etcd"), "--listen-client-urls", etcd, "--advertise-client-urls", etcd, "--unsafe-no-fsync")

	cert, key, err := etcdtest.Certificate(c.dir) // Its key signs the tokens of service accounts.
	check(t, err)
	tokens := filepath.Join(c.dir, "tokens.csv")
	writeFile(t, tokens, "admin,admin,admin,system:masters\nstorage,system:node:storage,storage,system:nodes\n"+
		"a,system:node:a,a,system:nodes\nb,system:node:b,b,system:nodes\nspare,system:node:spare,spare,system:nodes\n")
	c.spawn(t, "apiserver", "kube-apiserver", "--etcd-servers="+etcd, "--cert-dir="+c.dir,
		"--bind-address="+controlAddress, "--advertise-address="+controlAddress, "--secure-port=443", "--service-cluster-ip-range=10.96.0.0/24",
		"--token-auth-file="+tokens, "--authorization-mode=Node,RBAC", "--enable-admission-plugins=NodeRestriction", "--allow-privileged",
		"--service-account-key-file="+cert, "--service-account-signing-key-file="+key, "--service-account-issuer=https://"+controlAddress,
		"--kubelet-preferred-address-types=InternalIP")
	await(t, "the API server has made its key", func() error { _, err := os.Stat(filepath.Join(c.dir, "apiserver.key")); return err })
	config := os.Getenv("KUBECONFIG")
	writeFile(t, config, c.kubeconfig(t, "admin"))
	await(t, "the API server is ready", func() error { _, err := tryKubectl("get", "--raw=/readyz"); return err })
	kubectl(t, "create", "namespace", "vision")
	kubectl(t, "create", "--kustomize", filepath.Join(*built, "snapshot-crds"))
	kubectl(t, "wait", "--for=condition=established", "crd", "--all")

	c.spawn(t, "controller-manager", "kube-controller-manager", "--kubeconfig="+config, "--leader-elect=false", "--secure-port=0",
		"--root-ca-file="+c.servingCertificate(), "--flex-volume-plugin-dir="+filepath.Join(c.dir, "flex"))
	c.spawn(t, "scheduler", "kube-scheduler", "--kubeconfig="+config, "--leader-elect=false", "--secure-port=0")
	c.spawn(t, "snapshot-controller", "snapshot-controller", "--kubeconfig="+config)
	corefile := filepath.Join(c.dir, "Corefile")
	writeFile(t, corefile, fmt.Sprintf(". {\n kubernetes cluster.local . {\n  kubeconfig %s\n }\n}\n", config))
	c.spawn(t, "dns", "dns", "-conf", corefile)
}

// addDisks gives the node "storage" a local volume for each of the cell's servers.
func (c *cluster) addDisks(t *testing.T) {
	kubectl(t, "apply", "--filename", "testdata/disks.yaml")
	for i := range 6 {
		path := fmt.Sprintf("/disks/%d", i)
		check(t, os.MkdirAll(c.nodes["storage"].path(path), 0o755))
		apply(t, `
apiVersion: v1
kind: PersistentVolume
metadata: {name: disk-%d}
spec:
  storageClassName: local
  capacity: {storage: 1Ti}
  accessModes: [ReadWriteOnce]
  local: {path: %s}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: strake.test/role, operator: In, values: [storage]}]}]}}
`, i, path)
	}
}

// reportFailure prints the pods, the warnings and the mounts' logs, and keeps the other logs.
func (c *cluster) reportFailure(t *testing.T) {
	if !t.Failed() {
		return
	}
	for _, query := range []string{"get pods,pvc,nodes --output=wide", "get events --field-selector=type=Warning"} {
		out, err := tryKubectl(append(strings.Fields(query), "--all-namespaces")...)
		t.Log("\n"+out, err)
	}
	launchers, _ := tryKubectl("get", "pods", "-n", "strake", "--selector=app.kubernetes.io/component=csi-launcher", "--output=name")
	for _, launcher := range strings.Fields(launchers) {
		out, err := tryKubectl("exec", "--request-timeout=20s", "-n", "strake", launcher, "--", "tail", "-50", "/run/strake/mount.log")
		t.Log(launcher+"\n"+out, err)
	}
	if *keepLogs == "" {
		return
	}
	const copyLogs = `mkdir -p "$1" && cd "$0" && cp -r --parents *.log node-*/rootfs/var/log "$1"`
	logs := filepath.Join(*keepLogs, t.Name())
	check(t, os.RemoveAll(logs))
	_, err := output(exec.Command("sh", "-c", copyLogs, c.dir, logs))
	t.Log("the logs are in", logs, err)
}
