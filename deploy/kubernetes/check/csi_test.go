package check

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	rbac "k8s.io/api/rbac/v1"
	storage "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
)

func read(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// driverObjects decodes the driver's manifests and the example jobs strictly.
func driverObjects(t *testing.T) (objects []runtime.Object) {
	scheme := runtime.NewScheme()
	builder := runtime.NewSchemeBuilder(apps.AddToScheme, batch.AddToScheme, core.AddToScheme, rbac.AddToScheme, storage.AddToScheme)
	if err := builder.AddToScheme(scheme); err != nil {
		t.Fatal(err)
	}
	decoder := serializer.NewCodecFactory(scheme, serializer.EnableStrict).UniversalDeserializer()
	files, _ := filepath.Glob("../csi/*.yaml")
	for _, file := range append(files, "../examples/training.yaml", "../examples/bench.yaml") {
		for document := range strings.SplitSeq(read(t, file), "\n---\n") {
			object, _, err := decoder.Decode([]byte(document), nil, nil)
			if err != nil {
				t.Fatalf("%s: %v", file, err)
			}
			objects = append(objects, object)
		}
	}
	return objects
}

func TestTheBaseListsEveryManifest(t *testing.T) {
	listed := []string{"../kustomization.yaml"}
	for _, m := range regexp.MustCompile(`(?m)^  - (\S+)$`).FindAllStringSubmatch(read(t, listed[0]), -1) {
		listed = append(listed, "../"+m[1])
	}
	cell, _ := filepath.Glob("../*.yaml")
	driver, _ := filepath.Glob("../csi/*.yaml")
	if files := slices.Sorted(slices.Values(append(cell, driver...))); !slices.Equal(files, slices.Sorted(slices.Values(listed))) {
		t.Errorf("the base lists %v, and the files are %v", listed, files)
	}
}

// hostPaths returns the host's directory behind each path of a pod's first container.
func hostPaths(pod core.PodSpec) map[string]string {
	paths := map[string]string{}
	for _, m := range pod.Containers[0].VolumeMounts {
		for _, v := range pod.Volumes {
			if v.Name == m.Name && v.HostPath != nil {
				paths[m.MountPath] = v.HostPath.Path
			}
		}
	}
	return paths
}

func TestTheDriverKeepsItsGuarantees(t *testing.T) {
	sets, driver := map[string]*apps.DaemonSet{}, &storage.CSIDriver{}
	for _, object := range driverObjects(t) {
		switch o := object.(type) {
		case *apps.DaemonSet:
			sets[o.Name] = o
		case *storage.CSIDriver:
			driver = o
		}
	}
	if !*driver.Spec.PodInfoOnMount {
		t.Error("a pod could claim any namespace, and so any tenant")
	}
	if !*driver.Spec.AttachRequired {
		t.Error("no volume would be published or fenced")
	}
	if sets["strake-csi-launcher"].Spec.UpdateStrategy.Type != apps.OnDeleteDaemonSetStrategyType {
		t.Error("an upgrade would end the daemons of volumes in use")
	}
	launcher := hostPaths(sets["strake-csi-launcher"].Spec.Template.Spec)
	for path, with := range map[string]string{"/run/strake": "strake-csi-node", "/dev": "strake-csi-node", "/var/lib/kubelet": "strake-csi-node", "/run/strake-agent": "strake-agent"} {
		if other := hostPaths(sets[with].Spec.Template.Spec); launcher[path] == "" || launcher[path] != other[path] {
			t.Errorf("the launcher and %s do not share %s", with, path)
		}
	}
}

func TestTheManualsOverlayMovesKubeletsDirectory(t *testing.T) {
	if _, err := exec.LookPath("kubectl"); err != nil {
		t.Skipf("NOT CHECKED: %v", err)
	}
	dir := t.TempDir()
	_, overlay, _ := strings.Cut(read(t, "../../../docs/guides/kubernetes.md"), "# kustomization.yaml")
	overlay, _, _ = strings.Cut(strings.ReplaceAll(overlay, "../strake/deploy/kubernetes", "base"), "```")
	if err := os.CopyFS(dir+"/base", os.DirFS("..")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(dir+"/kustomization.yaml", []byte(strings.ReplaceAll(overlay, "/var/lib/kubelet", "/data/k")), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("kubectl", "kustomize", dir)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+os.DevNull)
	out, err := cmd.CombinedOutput()
	if text := string(out); err != nil || strings.Contains(text, "/var/lib/kubelet") || !strings.Contains(text, "/data/k/plugins_registry") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestChunkServersCanGetS3Credentials(t *testing.T) {
	if !slices.ContainsFunc(load(t).sets["strake-chunkd"].Spec.Template.Spec.Volumes, func(v core.Volume) bool {
		return v.Secret != nil && v.Secret.SecretName == "strake-s3" && *v.Secret.Optional
	}) {
		t.Error("no policy could reach its store")
	}
}
