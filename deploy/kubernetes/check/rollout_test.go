package check

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// This test covers the script's decisions. Package e2e/kubelet runs it against a real cluster.
func TestARolloutPassesDeadNodesOnlyWhereThatIsSafe(t *testing.T) {
	status := func(down, degraded int) string {
		return fmt.Sprintf("\"reachable\": false,\n\"servers_down\": %d,\n\"segments_degraded\": %d,", down, degraded)
	}
	const everyChunkServer = "strake-chunkd-2 strake-chunkd-1 strake-chunkd-0"
	testdata, err := filepath.Abs("testdata")
	if err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		workload, dead, status, refusal, deleted string
		exit                                     int
	}{
		"a healthy cell":                   {workload: "strake-meta", deleted: "strake-meta-2 strake-meta-1 strake-meta-0"},
		"a problem without a dead node":    {workload: "strake-chunkd", status: status(0, 0), exit: 1},
		"after the rebuild":                {workload: "strake-chunkd", dead: "n0", status: status(1, 0), deleted: "strake-chunkd-2 strake-chunkd-1"},
		"during the rebuild":               {workload: "strake-chunkd", dead: "n0", status: status(1, 7), exit: 1},
		"another server is down":           {workload: "strake-chunkd", dead: "n0", status: status(2, 0), exit: 1},
		"the quorum would end":             {workload: "strake-meta", dead: "n0", status: status(1, 0), exit: 1},
		"the cell cannot spare the server": {workload: "strake-chunkd", refusal: `"ok": false`, exit: 1},
		"a release without ok-to-stop":     {workload: "strake-chunkd", refusal: `unknown flag: --at-risk`, deleted: everyChunkServer},
		"servers that never joined":        {workload: "strake-chunkd", refusal: `"kind":"invalid-argument","message":"no chunk server is on a host"`, deleted: everyChunkServer},
		"agents":                           {workload: "strake-agent", dead: "n1", deleted: "n0 n2"},
		"broken agents":                    {workload: "strake-agent", dead: "n1", status: "unreachable", deleted: "n0", exit: 1},
		"launchers":                        {workload: "strake-csi-launcher", exit: 2},
	} {
		log := filepath.Join(t.TempDir(), "deleted")
		cmd := exec.Command("../rollout.sh", test.workload)
		cmd.Env = []string{"PATH=" + testdata + ":" + os.Getenv("PATH"), "TIMEOUT=0", "DELETED=" + log,
			"DEAD=" + test.dead, "STATUS=" + test.status, "REFUSAL=" + test.refusal}
		out, _ := cmd.CombinedOutput()
		deleted, _ := os.ReadFile(log)
		got := strings.Join(strings.Fields(string(deleted)), " ")
		if exit := cmd.ProcessState.ExitCode(); exit != test.exit || got != test.deleted {
			t.Errorf("%s: exit %d after deleting %q, want %d after %q\n%s", name, exit, got, test.exit, test.deleted, out)
		}
	}
}
