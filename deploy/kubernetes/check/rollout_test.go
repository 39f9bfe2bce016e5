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
	testdata, err := filepath.Abs("testdata")
	if err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		workload, dead, status, deleted string
		exit                            int
	}{
		"a healthy cell":                {"strake-meta", "", "", "strake-meta-2 strake-meta-1 strake-meta-0", 0},
		"a problem without a dead node": {"strake-chunkd", "", status(0, 0), "", 1},
		"after the rebuild":             {"strake-chunkd", "n0", status(1, 0), "strake-chunkd-2 strake-chunkd-1", 0},
		"during the rebuild":            {"strake-chunkd", "n0", status(1, 7), "", 1},
		"another server is down":        {"strake-chunkd", "n0", status(2, 0), "", 1},
		"the quorum would end":          {"strake-meta", "n0", status(1, 0), "", 1},
		"agents":                        {"strake-agent", "n1", "", "n0 n2", 0},
		"broken agents":                 {"strake-agent", "n1", "unreachable", "n0", 1},
		"launchers":                     {"strake-csi-launcher", "", "", "", 2},
	} {
		log := filepath.Join(t.TempDir(), "deleted")
		cmd := exec.Command("../rollout.sh", test.workload)
		cmd.Env = []string{"PATH=" + testdata + ":" + os.Getenv("PATH"), "TIMEOUT=0", "DEAD=" + test.dead, "STATUS=" + test.status, "DELETED=" + log}
		out, _ := cmd.CombinedOutput()
		deleted, _ := os.ReadFile(log)
		got := strings.Join(strings.Fields(string(deleted)), " ")
		if exit := cmd.ProcessState.ExitCode(); exit != test.exit || got != test.deleted {
			t.Errorf("%s: exit %d after deleting %q, want %d after %q\n%s", name, exit, got, test.exit, test.deleted, out)
		}
	}
}
