package check

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
)

func benchJob(t *testing.T) batch.JobSpec {
	for _, object := range driverObjects(t) {
		if job, ok := object.(*batch.Job); ok && job.Name == "strake-bench" {
			return job.Spec
		}
	}
	t.Fatal("there is no Job strake-bench")
	return batch.JobSpec{}
}

func TestTheBenchmarksPodsCanMeet(t *testing.T) {
	job := benchJob(t)
	c := job.Template.Spec.Containers[0]
	if *job.CompletionMode != batch.IndexedCompletion || *job.Parallelism != *job.Completions || !slices.Contains(c.Args, fmt.Sprint("--nodes=", *job.Completions)) {
		t.Error("the Job does not run one pod for each rank at once")
	}
	if *job.BackoffLimitPerIndex != 0 || job.Template.Spec.RestartPolicy != core.RestartPolicyNever {
		t.Error("a failed pod would start again, and wait alone")
	}
	if load(t).configs[c.EnvFrom[0].ConfigMapRef.Name] == nil || !slices.Contains(c.Args, "--credentials="+c.VolumeMounts[0].MountPath) {
		t.Error("the pods lack the cell's address or credentials")
	}
	for _, m := range regexp.MustCompile(`\$\((\w+)\)`).FindAllStringSubmatch(strings.Join(c.Args, " "), -1) {
		if !slices.ContainsFunc(c.Env, func(v core.EnvVar) bool { return v.Name == m[1] }) {
			t.Errorf("the variable %s is not set", m[1])
		}
	}
}
