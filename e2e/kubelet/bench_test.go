package kubelet

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// testBenchmark runs the commands of docs/guides/benchmark.md, with the Job's image, nodes and load set for this cluster.
func testBenchmark(t *testing.T) {
	example, err := os.ReadFile(manifests + "/examples/bench.yaml")
	check(t, err)
	job := filepath.Join(t.TempDir(), "bench.yaml")
	writeFile(t, job, strings.NewReplacer("strake:latest", "strake:current", "completions: 4", "completions: 3", "parallelism: 4", "parallelism: 3",
		"--nodes=4", "--nodes=3, --size=32MiB, --seconds=1").Replace(string(example)))

	guide, err := os.ReadFile("../../docs/guides/benchmark.md")
	check(t, err)
	var script string
	for line := range strings.Lines(string(guide)) {
		if strings.HasPrefix(line, "kubectl ") {
			script += strings.ReplaceAll(line, "deploy/kubernetes/examples/bench.yaml", job)
		}
	}
	report := run(t, "sh", "-ec", script)
	for _, want := range []string{"3 on 3 hosts", "3 chunk servers", "seqwrite-4m", "seqread-4m", "hotstart", "randread-4k-qd32"} {
		if !strings.Contains(report, want) {
			t.Errorf("the report lacks %q:\n%s", want, report)
		}
	}
	if volumes := run(t, "strake", "volume", "ls"); strings.Contains(volumes, "strake-bench") {
		t.Errorf("the benchmark has left volumes:\n%s", volumes)
	}
}
