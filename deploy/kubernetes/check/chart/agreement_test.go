package chart

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
)

func kustomize(t *testing.T, dir string) objects {
	t.Helper()
	built, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), dir)
	check(t, err)
	text, err := built.AsYaml()
	check(t, err)
	return decode(t, string(text))
}

// removeKeys removes keys from a map in an object's metadata, and then the map if it is empty.
func removeKeys(metadata any, field string, keys ...string) {
	entries, _ := find(metadata, field).(map[string]any)
	for _, key := range keys {
		delete(entries, key)
	}
	if entries != nil && len(entries) == 0 {
		delete(metadata.(map[string]any), field)
	}
}

// compare fails unless the chart's objects equal kustomize's. It lists all the differences that are intended.
func compare(t *testing.T, fromChart, fromKustomize objects) {
	t.Helper()
	delete(fromKustomize, "Namespace/strake")
	for _, object := range fromChart {
		removeKeys(object["metadata"], "labels", "app.kubernetes.io/instance", "app.kubernetes.io/managed-by")
		removeKeys(object["metadata"], "annotations", "helm.sh/resource-policy")
		removeKeys(find(object, "spec template metadata"), "annotations", "checksum/config")
	}
	got, want := slices.Sorted(maps.Keys(fromChart)), slices.Sorted(maps.Keys(fromKustomize))
	if !slices.Equal(got, want) {
		t.Fatalf("the chart has %v, and kustomize has %v", got, want)
	}
	for _, name := range want {
		got, want := strings.Split(format(t, fromChart[name]), "\n"), strings.Split(format(t, fromKustomize[name]), "\n")
		for i := range min(len(got), len(want)) {
			if got[i] != want[i] {
				t.Errorf("%s differs in line %d: the chart has %q, and kustomize has %q; check the defaults in values.yaml", name, i+1, got[i], want[i])
				break
			}
		}
	}
}

func TestTheDefaultsAgreeWithKustomize(t *testing.T) {
	compare(t, render(t, ""), kustomize(t, repository+"/deploy/kubernetes"))
}

func TestValuesAgreeWithTheManualsOverlay(t *testing.T) {
	dir := t.TempDir()
	_, overlay, _ := strings.Cut(read(t, repository+"/docs/guides/kubernetes.md"), "# kustomization.yaml")
	overlay, _, _ = strings.Cut(overlay, "```")
	overlay = strings.NewReplacer("../strake/deploy/kubernetes", "base", "/var/lib/kubelet", "/data/k").Replace(overlay)
	check(t, os.CopyFS(dir+"/base", os.DirFS(repository+"/deploy/kubernetes")))
	check(t, os.WriteFile(dir+"/kustomization.yaml", []byte(overlay), 0o600))
	want := kustomize(t, dir)
	maps.DeleteFunc(want, func(name string, _ map[string]any) bool { return strings.HasPrefix(name, "ConfigMap/kubelet-dir") })
	compare(t, render(t, `
cell: {address: "etcd://etcd.infra:2379/prod"}
image: {repository: registry.example.com/strake, tag: v1}
csi: {kubeletDir: /data/k/}`), want)
}

func TestAPackageWorksWithoutTheRepository(t *testing.T) {
	dir := t.TempDir()
	_, err := helm(t, "package", chart, "--destination", dir)
	check(t, err)
	version := regexp.MustCompile(`var Release = "(.*)"`).FindStringSubmatch(read(t, repository+"/internal/version/release.go"))[1]
	archive := filepath.Join(dir, "strake-"+version+".tgz")
	description, err := helm(t, "show", "chart", archive)
	if err != nil || !strings.Contains(description, "appVersion: "+version+"\n") {
		t.Fatalf("Chart.yaml must have the version and appVersion %s: %v\n%s", version, err, description)
	}
	_, err = helm(t, "lint", "--strict", archive)
	check(t, err)
	text, err := helm(t, "template", "strake", archive, "--namespace=strake")
	check(t, err)
	compare(t, decode(t, text), kustomize(t, repository+"/deploy/kubernetes"))
}

func TestACopyWithoutTheBaseSaysWhatIsMissing(t *testing.T) {
	dir := t.TempDir()
	check(t, os.CopyFS(dir, os.DirFS(chart)))
	check(t, os.RemoveAll(dir+"/base"))
	_, err := helm(t, "template", dir)
	if err == nil || !strings.Contains(err.Error(), "directory base is missing") {
		t.Errorf("got %v, want an error that names the directory", err)
	}
}

func TestTheManualsValuesAreAccepted(t *testing.T) {
	manual := read(t, repository+"/docs/guides/helm.md") + read(t, repository+"/deploy/helm/strake/README.md")
	examples := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(manual, -1)
	if len(examples) == 0 {
		t.Fatal("the manual has no examples")
	}
	for _, example := range examples {
		render(t, example[1])
	}
}
