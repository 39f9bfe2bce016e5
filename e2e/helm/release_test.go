package helm

import (
	"regexp"
	"strings"
	"testing"
)

const (
	chart = "../../deploy/helm/strake"
	// servers selects the pods that no upgrade may replace.
	servers = "--selector=app.kubernetes.io/component in (meta, chunkd, csi-launcher)"
	// nodeSide selects the pods that must outlive an uninstall.
	nodeSide = "--selector=app.kubernetes.io/component in (csi-node, csi-launcher, agent)"
)

// release is the Helm release "storage" in a namespace of its own.
type release struct {
	cluster
	t         *testing.T
	namespace string
	values    string // the path of the values file
}

// newRelease creates a namespace and a values file, and installs nothing.
func (c cluster) newRelease(t *testing.T, namespace, values string) *release {
	r := &release{cluster: c, t: t, namespace: namespace, values: c.write(t, namespace+".yaml", values)}
	r.kubectl("create", "namespace", namespace)
	return r
}

// remove uninstalls the release, and deletes what that leaves with the manual's command.
func (r *release) remove() {
	_, err := r.tryHelm("uninstall", "storage", "--ignore-not-found")
	check(r.t, err)
	r.kubectl("delete", "daemonset,configmap,csidriver,resourcequota", "--selector=app.kubernetes.io/instance=storage")
}

func (r *release) kubectl(args ...string) string {
	r.t.Helper()
	out, err := r.run(r.t.Context(), "kubectl", append(args, "--namespace", r.namespace)...)
	check(r.t, err)
	return out
}

func (r *release) tryHelm(args ...string) (string, error) {
	return r.run(r.t.Context(), r.helm, append(args, "--namespace", r.namespace)...)
}

func (r *release) tryApply(flags ...string) (string, error) {
	return r.tryHelm(append([]string{"upgrade", "--install", "storage", chart, "--values", r.values}, flags...)...)
}

// apply installs or upgrades the release with its values file, and returns the notes.
func (r *release) apply(flags ...string) string {
	r.t.Helper()
	out, err := r.tryApply(flags...)
	check(r.t, err)
	return out
}

// refuse checks that Helm refuses the flags for a reason, and changes nothing. It returns the flag
// that confirms the change, if the error offers one.
func (r *release) refuse(reason string, flags ...string) string {
	r.t.Helper()
	state := func() string {
		return r.kubectl("get", "statefulset,daemonset,deployment,configmap,secret",
			`--output=jsonpath={range .items[*]}{.metadata.name} {.metadata.generation} {.data.STRAKE_CELL}{"\n"}{end}`)
	}
	before := state()
	_, err := r.tryApply(flags...)
	if err == nil || !strings.Contains(err.Error(), reason) {
		r.t.Fatalf("%s: got %v, want an error with %q", flags, err, reason)
	}
	if after := state(); after != before {
		r.t.Fatalf("%s was refused, but changed\n%s\nto\n%s", flags, before, after)
	}
	codes := regexp.MustCompile(`confirm=yes-\w+`).FindAllString(err.Error(), -1)
	if len(codes) == 0 {
		return ""
	}
	return "--set=" + codes[len(codes)-1]
}

// identities lists the names and UIDs of objects. An object that is being deleted has a further field.
func (r *release) identities(args ...string) string {
	r.t.Helper()
	const fields = `--output=jsonpath={range .items[*]}{.metadata.name}/{.metadata.uid} {.metadata.deletionTimestamp}{"\n"}{end}`
	return r.kubectl(append([]string{"get", fields}, args...)...)
}

// awaitCount waits until there are that many objects, and returns their identities.
func (r *release) awaitCount(n int, args ...string) (list string) {
	r.t.Helper()
	await(r.t, "the number of "+args[0]+" is right", func() bool {
		list = r.identities(args...)
		return len(strings.Fields(list)) == n
	})
	return list
}

// awaitControllers waits until the controllers have acted on the latest change of each workload.
func (r *release) awaitControllers() {
	r.t.Helper()
	await(r.t, "the controllers have seen the change", func() bool {
		field := func(path string) string {
			return r.kubectl("get", "statefulset,daemonset", "--output=jsonpath={.items[*]."+path+"}")
		}
		return field("metadata.generation") == field("status.observedGeneration")
	})
}

func (r *release) image(workload string) string {
	r.t.Helper()
	return r.kubectl("get", workload, "--output=jsonpath={.spec.template.spec.containers[0].image}")
}

func (r *release) expect(what, got, want string) {
	r.t.Helper()
	if got != want {
		r.t.Fatalf("%s: got\n%s\nwant\n%s", what, got, want)
	}
}

func (r *release) expectNote(notes, want string) {
	r.t.Helper()
	if !strings.Contains(notes, want) {
		r.t.Errorf("the notes lack %q:\n%s", want, notes)
	}
}
