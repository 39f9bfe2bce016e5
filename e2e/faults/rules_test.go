//go:build faults

package faults

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// rule is a rule of the product, with the edit that switches it off and the scene that must then miss a bound.
// In the edit, $ stands for the original code, and OFF for a condition that holds while the rule is off.
type rule struct{ name, file, code, edit, scene string }

const (
	estimator = "client/internal/peers/lateness/"
	failover  = "client/internal/writer/failover.go"
)

var rules = []rule{
	{"progress", estimator + "peers.go", "c.Class == class", "$ && !OFF", "uneven-links,writer,6x1"},
	{"behind-large-appends", estimator + "estimator.go", "r.Op == Read || r.Bytes >= Large", "OFF || $", "uneven-links,long-writer,6x1"},
	{"behind-syncs", estimator + "estimator.go", "r.Bytes > maxBuffered", "OFF || $", "overload,steady-writers,6x1"},
	{"peers", estimator + "estimator.go", "if !known", "if OFF { baseline = 0 }; $", "full-links,unaligned-reads,6x1"},
	{"witness", estimator + "suspects.go", "!e.groupOf(r).hasWitness(", "!OFF && $", "all-stall,large-reads,6x1"},
	{"queues", estimator + "estimator.go", "e.Suspect(r.Device, now)", "OFF || $", "hot-drive,small-reads,7x1-weak"},
	{"charges-add-up", estimator + "suspects.go", "lost := ", "if OFF { d.penalty.value = 0 }; $", "slow-15ms,small-reads,6x1"},
	{"charges-of-peers", estimator + "suspects.go", "if d.penalty.value >=", "if OFF { baseline = 0 }; $", "noise,small-reads,7x1"},
	{"doubling", estimator + "suspects.go", "d.quarantine, e.suspects =", "if OFF { quarantine = firstQuarantine }; $", "slow-link,stream-reader,24x1"},
	{"unanswered", estimator + "suspects.go", "d.unansweredUntil = now.Add(longestQuarantine)", "if !OFF { $ }", "hung,1-busy,6x1-full"},
	{"no-excuse-once-left", estimator + "suspects.go", "d.penalty, d.abandonedAt = decaying{at: now}, now", "if !OFF { $ }", "paused-one-by-one,1-idle,7x1"},
	{"no-excuse-in-hold", estimator + "estimator.go", "r.SentAt.After(d.quarantine.at)", "OFF || $", "recovers+recovers+later-paused,small-reads,6x1"},
	{"suspects-in-need", "client/internal/reader/hedge.go", "f.largest < lateness.Large", "!OFF && $", "recovers+recovers+later-paused,small-reads,6x1"},
	{"cleared-by-queue", estimator + "estimator.go", "reply.Queued > served", "$ && !OFF", "outweighed,medium-reads,7x1-weak"},
	{"time-at-drive", estimator + "estimator.go", "atDrive < MinLate", "OFF || $", "slow-50ms,stream-reader,6x1-slow-nodes"},
	{"deadlines", estimator + "estimator.go", "!since.IsZero()", "$ && !OFF", "hung,reads-with-deadlines,6x1"},
	{"throttling", "client/internal/peers/health.go", "left <= min(limit/2, pingWait)", "$ && !OFF", "tightened,unaligned-reads,6x1"},
	{"hedge-budget", "client/internal/peers/hedge.go", "h.budget.reserve(bytes)", "OFF || $", "all-stall,large-reads,6x1"},
	{"trials", "client/internal/peers/budget.go", "waited < trialAfter", "OFF || $", "paused,small-reads,6x8"},
	{"lone-straggler", failover, "c.HasSpare(now)", "$ && !OFF", "hung+paused,100-idle,24x1"},
	{"slow-servers-in-need", failover, "now >= w.failover.useSlowUntil", "OFF || $", "stalling+no-leader-8s,1-busy,6x1"},
	{"creation-straggler", "meta/space/alloc/slow.go", "if a.grant.Ample", "$ && !OFF", "hung,new-volumes,6x1"},
	{"pauses", "meta/fleet/pauses.go", "count >= minPauses", "$ && !OFF", "flapping-name-server,file-system,7x1"},
	{"stall-history", "meta/fleet/failslow/history.go", "h.slow < minStalls", "OFF || $", "stalling,1-idle,7x1"},
}

func TestASceneNoticesEachRuleThatIsSwitchedOff(t *testing.T) {
	program := buildWithSwitches(t)
	for _, r := range rules {
		t.Run(r.name, func(t *testing.T) {
			run := exec.Command(program, "-report", "-test.run=^TestScenes$/^"+regexp.QuoteMeta(r.scene)+"$")
			run.Env = append(os.Environ(), "RULE_OFF="+r.name)
			out, err := run.CombinedOutput()
			row := regexp.MustCompile(".* want .*").Find(out)
			if row == nil {
				t.Errorf("the scene missed no bound (error: %v):\n%s", err, out)
			}
			t.Logf("%s", row)
		})
	}
}

// buildWithSwitches builds these tests from edited copies of the product's files.
func buildWithSwitches(t *testing.T) (program string) {
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, copies := t.TempDir(), map[string]string{}
	for i, r := range rules {
		original := filepath.Join("../..", r.file)
		source, edited := copies[original]
		if !edited {
			source = original
		}
		content, err := os.ReadFile(source)
		must(err)
		text := string(content)
		if strings.Count(text, r.code) != 1 {
			t.Fatalf("%s must have %q once", r.file, r.code)
		}
		if !edited {
			text = strings.Replace(text, "import (", `import ("os"`, 1)
		}
		edit := strings.NewReplacer("$", r.code, "OFF", fmt.Sprintf(`(os.Getenv("RULE_OFF") == %q)`, r.name)).Replace(r.edit)
		copies[original] = filepath.Join(dir, fmt.Sprint(i, ".go"))
		must(os.WriteFile(copies[original], []byte(strings.Replace(text, r.code, edit, 1)), 0o600))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": copies})
	must(err)
	overlayFile, program := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "faults.test")
	must(os.WriteFile(overlayFile, overlay, 0o600))
	build := exec.Command("go", "test", "-c", "-vet=off", "-tags=faults", "-ldflags=-checklinkname=0 -w", "-overlay", overlayFile, "-o", program)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}
