package check

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// rollout runs the script with the stand-ins for kubectl and sleep. It returns the output, the pods that were
// deleted, and the exit code.
func rollout(t *testing.T, workload string, env ...string) (out, deleted string, exit int) {
	testdata, err := filepath.Abs("testdata")
	if err != nil {
		t.Fatal(err)
	}
	log := filepath.Join(t.TempDir(), "deleted")
	cmd := exec.Command("../rollout.sh", workload)
	cmd.Env = append(env, "PATH="+testdata+":"+os.Getenv("PATH"), "TIMEOUT=0", "DELETED="+log)
	output, _ := cmd.CombinedOutput()
	list, _ := os.ReadFile(log)
	return string(output), strings.Join(strings.Fields(string(list)), " "), cmd.ProcessState.ExitCode()
}

// This test covers the script's decisions. Package e2e/kubelet runs it against a real cluster.
func TestARolloutPassesDeadNodesOnlyWhereThatIsSafe(t *testing.T) {
	status := func(down, degraded int) string {
		return fmt.Sprintf("\"reachable\": false,\n\"servers_down\": %d,\n\"segments_degraded\": %d,", down, degraded)
	}
	const everyChunkServer = "strake-chunkd-2 strake-chunkd-1 strake-chunkd-0"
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
		out, got, exit := rollout(t, test.workload, "DEAD="+test.dead, "STATUS="+test.status, "REFUSAL="+test.refusal)
		if exit != test.exit || got != test.deleted {
			t.Errorf("%s: exit %d after deleting %q, want %d after %q\n%s", name, exit, got, test.exit, test.deleted, out)
		}
	}
}

func TestARolloutAsksTheCellWhetherItKnowsAServerByItsPodOrByItsNode(t *testing.T) {
	for _, unknown := range []string{"n", "strake-chunkd-"} {
		out, deleted, exit := rollout(t, "strake-chunkd", "UNKNOWN="+unknown, `REFUSAL="ok": false`)
		if exit != 1 || deleted != "" {
			t.Errorf("without names that begin with %s: exit %d after deleting %q\n%s", unknown, exit, deleted, out)
		}
	}
}

func TestARolloutOutlastsDNSCachesBeforeEachCheck(t *testing.T) {
	for _, workload := range []string{"strake-meta", "strake-chunkd"} {
		for setting, seconds := range map[string]string{"DNS_TTL=": "30", "DNS_TTL=90": "90"} {
			out, _, _ := rollout(t, workload, setting)
			if n := strings.Count(out, "slept "+seconds+"\nwaiting until the cell can spare"); n != 3 {
				t.Errorf("%s with %s: %d waits of %s s, want 3\n%s", workload, setting, n, seconds, out)
			}
		}
	}
}

func TestARolloutSaysWhatItWaitsFor(t *testing.T) {
	const reason = "chunk server 6 does not count until it has been reached"
	out, _, _ := rollout(t, "strake-chunkd", `REFUSAL={"error":{"kind":"conflict","message":"`+reason+`"}}`)
	if !strings.Contains(out, "\n  "+reason+"\n") {
		t.Errorf("the output lacks the reason:\n%s", out)
	}
}

func TestARolloutSaysWhatWillMoveOnlyIfTheDomainsChange(t *testing.T) {
	for label, want := range map[string]int{"": 0, "example.com/zone": 1} {
		out, _, exit := rollout(t, "strake-chunkd", "ZONE_LABEL="+label)
		before, _, _ := strings.Cut(out, "waiting until the cell can spare")
		if exit != 0 || strings.Count(before, "will move") != want || strings.Count(out, "will move") != want {
			t.Errorf("with the label %q: exit %d, want 0 and %d notices before the first stop\n%s", label, exit, want, out)
		}
	}
}
