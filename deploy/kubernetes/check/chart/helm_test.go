// Package chart renders the Helm chart with the real Helm, without a cluster. It compares the
// result with what kustomize builds, and checks what the values do. Package e2e/helm tests
// what needs a cluster.
package chart

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"sigs.k8s.io/yaml"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	rbac "k8s.io/api/rbac/v1"
	storage "k8s.io/api/storage/v1"
)

const (
	repository = "../../../.."
	chart      = repository + "/deploy/helm/strake"
)

var helmBinary = sync.OnceValues(func() (string, error) {
	cmd := exec.Command("go", "-C", repository+"/deploy/helm/tool", "tool", "-n", "helm")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	return strings.TrimSpace(string(out)), err
})

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(file)
	check(t, err)
	return string(b)
}

// helm runs Helm without the user's configuration or cluster. An error includes what Helm reported.
func helm(t *testing.T, args ...string) (string, error) {
	t.Helper()
	binary, err := helmBinary()
	check(t, err)
	var stderr strings.Builder
	cmd := exec.Command(binary, args...)
	cmd.Env = []string{"HOME=" + t.TempDir(), "KUBECONFIG=" + os.DevNull}
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("helm %s: %w\n%s%s", args, err, out, &stderr)
	}
	return string(out), err
}

// template renders the chart for the namespace strake, with the content of a values file.
func template(t *testing.T, values string, flags ...string) (string, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "values.yaml")
	check(t, os.WriteFile(file, []byte(values), 0o600))
	return helm(t, append([]string{"template", "strake", chart, "--namespace=strake", "--values", file}, flags...)...)
}

func render(t *testing.T, values string, flags ...string) objects {
	t.Helper()
	text, err := template(t, values, flags...)
	check(t, err)
	return decode(t, text)
}

// objects holds Kubernetes objects by KIND/NAME.
type objects map[string]map[string]any

// decode parses a stream of objects. A field or a type that the API does not know is an error.
func decode(t *testing.T, text string) objects {
	t.Helper()
	scheme := runtime.NewScheme()
	builder := runtime.NewSchemeBuilder(apps.AddToScheme, core.AddToScheme, policy.AddToScheme, rbac.AddToScheme, storage.AddToScheme)
	check(t, builder.AddToScheme(scheme))
	decoder := serializer.NewCodecFactory(scheme, serializer.EnableStrict).UniversalDeserializer()
	all := objects{}
	for document := range strings.SplitSeq(text, "\n---\n") {
		_, _, err := decoder.Decode([]byte(document), nil, nil)
		if err != nil {
			t.Fatalf("%v in:\n%s", err, document)
		}
		var object map[string]any
		check(t, yaml.Unmarshal([]byte(document), &object))
		all[fmt.Sprint(object["kind"], "/", find(object, "metadata name"))] = object
	}
	return all
}

// find follows a path whose steps are separated by spaces. In a list, a step selects the item of that name.
// It returns nil if there is nothing at the path.
func find(value any, path string) any {
	for step := range strings.FieldsSeq(path) {
		switch v := value.(type) {
		case map[string]any:
			value = v[step]
		case []any:
			value = nil
			for _, item := range v {
				if find(item, "name") == step || find(item, "metadata name") == step {
					value = item
				}
			}
		default:
			return nil
		}
	}
	return value
}

func format(t *testing.T, value any) string {
	t.Helper()
	b, err := yaml.Marshal(value)
	check(t, err)
	return string(b)
}
