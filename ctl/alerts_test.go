package ctl

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"strake/internal/skiptest"
)

func TestAlertRulesFireWhenTheyShould(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("promtool"); err != nil {
		skiptest.Missing(t, "promtool is not installed (Debian package prometheus)")
	}
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", "../deploy/alerts/strake.rules.test.yml").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestEveryAlertLinksToItsRunbookSection(t *testing.T) {
	rules, err := os.ReadFile("../deploy/alerts/strake.rules.yml")
	must(t, err)
	runbook, err := os.ReadFile("../docs/runbook.md")
	must(t, err)
	alerts := strings.Split(string(rules), "- alert: ")[1:]
	for _, alert := range alerts {
		name, _, _ := strings.Cut(alert, "\n")
		if !regexp.MustCompile(`(?m)^ +runbook_url: '.*/runbook\.md#` + strings.ToLower(name) + `'$`).MatchString(alert) {
			t.Errorf("%s has no runbook_url that ends in its name", name)
		}
		if !regexp.MustCompile(`(?m)^## ` + name + `\n\n[^#]`).Match(runbook) {
			t.Errorf("docs/runbook.md has no section %s", name)
		}
	}
	if sections := strings.Count(string(runbook), "\n## "); sections != len(alerts) || sections == 0 {
		t.Errorf("%d alerts, and %d sections in the runbook", len(alerts), sections)
	}
}
