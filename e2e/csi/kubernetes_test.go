package csi

import (
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/internal/discovery/etcdtest"
	"strake/internal/porttest"
	"strake/internal/skiptest"
)

var withKubernetes = flag.Bool("kubernetes", false, "build and run kube-apiserver and the CSI sidecars")

const manifests = "../../deploy/kubernetes"

// apiServer is kube-apiserver on loopback, with RBAC and without other components.
type apiServer struct {
	*world
	address, cert string
	admin         string // a kubeconfig
}

func (w *world) startAPIServer(t *testing.T) *apiServer {
	s := &apiServer{world: w}
	cert, key, err := etcdtest.Certificate(w.dir)
	check(t, err)
	s.address, err = porttest.Reserve(t)
	check(t, err)
	s.cert = cert
	s.admin = s.kubeconfig("admin", "admin-token")
	tokens := filepath.Join(w.dir, "tokens.csv")
	check(t, os.WriteFile(tokens, []byte("admin-token,admin,admin,system:masters\n"), 0o600))
	host, port, _ := net.SplitHostPort(s.address)
	s.spawn("kube-apiserver", "--etcd-servers=http://"+etcdtest.Start(t, "http").Host,
		"--bind-address="+host, "--advertise-address="+host, "--secure-port="+port, "--permit-address-sharing", "--endpoint-reconciler-type=none",
		"--tls-cert-file="+cert, "--tls-private-key-file="+key, "--token-auth-file="+tokens, "--authorization-mode=RBAC", "--allow-privileged",
		"--service-account-key-file="+cert, "--service-account-signing-key-file="+key, "--service-account-issuer=https://"+s.address,
		"--service-cluster-ip-range=10.96.0.0/24")
	w.await("the API server is ready", func() bool { _, err := s.try("get", "--raw=/readyz"); return err == nil })
	return s
}

func (s *apiServer) kubeconfig(name, token string) string {
	path := filepath.Join(s.dir, name+".kubeconfig")
	check(s.t, os.WriteFile(path, fmt.Appendf(nil, `apiVersion: v1
kind: Config
current-context: test
clusters: [{name: test, cluster: {server: "https://%s", certificate-authority: %q}}]
users: [{name: test, user: {token: %q}}]
contexts: [{name: test, context: {cluster: test, user: test, namespace: vision}}]
`, s.address, s.cert, token), 0o600))
	return path
}

func (s *apiServer) spawn(program string, args ...string) *localcell.Process {
	p, err := s.cluster.Spawn(program, localcell.Program{Binary: tool(s.t, "kubernetes", program), Args: args})
	check(s.t, err)
	s.t.Cleanup(func() { p.Kill() })
	return p
}

func (s *apiServer) try(args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command("kubectl", append(args, "--cache-dir="+s.dir)...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "KUBECONFIG="+s.admin), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("kubectl %s: %w\n%s", args, err, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func (s *apiServer) kubectl(args ...string) string {
	s.t.Helper()
	out, err := s.try(args...)
	check(s.t, err)
	return out
}

func (s *apiServer) patch(object, patch string, flags ...string) {
	s.t.Helper()
	s.kubectl(append([]string{"patch", object, "--type=merge", "--patch", patch}, flags...)...)
}

// field waits until a JSONPath expression finds something, and returns that.
func (s *apiServer) field(object, path string) (value string) {
	s.t.Helper()
	s.await(object+" has "+path, func() bool { value = s.kubectl("get", object, "--output=jsonpath="+path); return value != "" })
	return value
}

func (s *apiServer) startSnapshotController() {
	module, err := exec.Command("go", "-C", "kubernetes", "list", "-m", "-f={{.Dir}}", "github.com/kubernetes-csi/external-snapshotter/client/v8").Output()
	check(s.t, err)
	s.kubectl("create", "--kustomize", strings.TrimSpace(string(module))+"/config/crd")
	s.kubectl("wait", "--for=condition=established", "crd", "--all")
	s.spawn("snapshot-controller", "--kubeconfig="+s.admin)
}

// startSidecar runs a container of the controller's Deployment, with its arguments and its service account.
func (s *apiServer) startSidecar(name string) *localcell.Process {
	var args []string
	text := s.kubectl("get", "--namespace=strake", "deployment/strake-csi-controller", `--output=jsonpath={..containers[?(@.name=="`+name+`")].args}`)
	check(s.t, json.Unmarshal([]byte(text), &args))
	account := s.kubeconfig(name, s.kubectl("create", "token", "--namespace=strake", "strake-csi-controller"))
	return s.spawn("csi-"+name, append(args, "--csi-address="+s.socket, "--kubeconfig="+account, "--leader-election-namespace=strake")...)
}

// provision does kube-controller-manager's part: it hands a claim to the provisioner, and
// binds it to the resulting PersistentVolume. It returns that, and the volume's name in the cell.
func (s *apiServer) provision(claim string) (pv, volume string) {
	s.kubectl("annotate", "pvc/"+claim, "volume.kubernetes.io/storage-provisioner=strake")
	name := s.field("pv", `{.items[?(@.spec.claimRef.name=="`+claim+`")].metadata.name}`)
	pv = "pv/" + name
	s.patch(pv, `{"status":{"phase":"Bound"}}`, "--subresource=status")
	s.patch("pvc/"+claim, `{"spec":{"volumeName":"`+name+`"}}`)
	s.patch("pvc/"+claim, `{"status":{"phase":"Bound","capacity":`+s.field(pv, "{.spec.capacity}")+`}}`, "--subresource=status")
	return pv, s.field(pv, "{.spec.csi.volumeHandle}")
}

func TestKubernetesDrivesAClaimAndASnapshot(t *testing.T) {
	if !*withKubernetes {
		skiptest.RunBy(t, "test-kubernetes")
	}
	_, err := exec.LookPath("kubectl")
	check(t, err)
	for _, program := range []string{"kube-apiserver", "snapshot-controller", "csi-provisioner", "csi-snapshotter", "csi-resizer"} {
		tool(t, "kubernetes", program) // before anything runs that a long build would starve
	}
	s := newWorld(t, false).startAPIServer(t)
	s.kubectl("apply", "--validate=strict", "--kustomize", manifests)
	s.kubectl("create", "namespace", "vision")
	s.startSnapshotController()
	sidecars := []*localcell.Process{s.startSidecar("provisioner"), s.startSidecar("snapshotter"), s.startSidecar("resizer")}

	s.kubectl("apply", "--validate=strict", "--filename", manifests+"/examples/training.yaml")
	pv, volume := s.provision("checkpoints")
	record, err := s.cell.Annotation(t.Context(), volume, "csi")
	if err != nil || !strings.HasPrefix(volume, "vision/pvc-") || !strings.Contains(record, `"bytes_per_s":2147483648`) {
		t.Fatalf("volume %s has the record %s (%v), want one of tenant vision with 2 GiB/s", volume, record, err)
	}
	writer, err := s.cell.Open(t.Context(), volume, client.OpenOptions{Write: true})
	check(t, err)
	_, err = writer.WriteAt([]byte("epoch 10"), 0)
	check(t, err)
	check(t, writer.Close())

	s.kubectl("apply", "--validate=strict", "--filename", manifests+"/examples/snapshot.yaml")
	s.kubectl("wait", "--for=jsonpath={.status.readyToUse}=true", "--timeout=2m", "volumesnapshot/epoch-10")
	_, restored := s.provision("epoch-10")
	reader, err := s.cell.Open(t.Context(), restored, client.OpenOptions{})
	check(t, err)
	got := make([]byte, 8)
	if _, err := reader.ReadAt(got, 0); err != nil || string(got) != "epoch 10" {
		t.Errorf("the restored claim has %q (%v)", got, err)
	}

	s.patch("pvc/checkpoints", `{"spec":{"resources":{"requests":{"storage":"21Gi"}}}}`)
	s.kubectl("wait", "--for=jsonpath={.spec.capacity.storage}=21Gi", "--timeout=2m", pv)
	s.checkDeletion(pv, volume)
	for _, p := range sidecars {
		if log, err := os.ReadFile(p.Log()); err != nil || strings.Contains(string(log), "is forbidden") {
			t.Errorf("%s lacks a permission (%v)", p.Name, err)
		}
	}
}

// checkDeletion releases a PersistentVolume. Its volume must last as long as its snapshot.
func (s *apiServer) checkDeletion(pv, volume string) {
	s.patch(pv, `{"status":{"phase":"Released"}}`, "--subresource=status")
	s.field(pv, "{.metadata.deletionTimestamp}")
	exists := func() bool {
		_, err := s.cell.Volume(s.t.Context(), volume)
		return client.KindOf(err) != client.ErrNotFound
	}
	if !exists() {
		s.t.Fatal("the volume was removed with its snapshot")
	}
	s.kubectl("delete", "volumesnapshot/epoch-10", "--timeout=2m")
	s.await("the volume is removed after its snapshot", func() bool { return !exists() })
}
