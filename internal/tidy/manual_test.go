package tidy

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// releasedAlerts are the alerts whose released rules link to a section of docs/runbook.md.
const releasedAlerts = `
	ArchiveOld CellUnhealthy CertificateExpires CollectorPauses DataAtRisk DataDegraded DataLost
	DeviceFailed DevicesUnmeasured GPUsWaitForStorage NoLeader ObjectiveBurnsFast ObjectiveMissed
	PolicyFailing Refuses ReservationNotMet ReservedBeyondCapacity ServerDown SpaceLow
	StandbyBehind StandbyFailing TenantNearQuota WritesStalled`

func TestRunbookKeepsTheSectionsOfReleasedAlerts(t *testing.T) {
	runbook := anchors(loadTreeAt(t, "../../docs").texts["runbook.md"])
	for alert := range strings.FieldsSeq(releasedAlerts) {
		if !runbook["strake"+strings.ToLower(alert)] {
			t.Errorf("docs/runbook.md has no section Strake%s", alert)
		}
	}
}

// TestMessagesQuoteSectionsThatExist checks advice of the form: see "A heading" in a page.
func TestMessagesQuoteSectionsThatExist(t *testing.T) {
	advice := regexp.MustCompile(`\\"([^"]+)\\" in (docs/[a-z/-]+\.md)`)
	source, checked := loadTree(t), 0
	for _, f := range source.written() {
		text, err := os.ReadFile("../../" + f.path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range advice.FindAllStringSubmatch(string(text), -1) {
			checked++
			if !strings.Contains(source.texts[m[2]], "# "+m[1]+"\n") {
				t.Errorf("%s: %s has no heading %q", f.path, m[2], m[1])
			}
		}
	}
	if checked == 0 {
		t.Error("found no message that quotes the manual")
	}
}

func TestLinksOfTheInstalledManualResolve(t *testing.T) {
	dir := t.TempDir()
	install := exec.CommandContext(t.Context(), "deploy/package/manual.sh", dir)
	install.Dir = "../.."
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	installed := loadTreeAt(t, dir)
	for _, link := range []string{"../images/console.png", "../../examples/tutorial/job.py"} {
		if !strings.Contains(installed.texts["docs/guides/tutorial.md"], "]("+link+")") {
			t.Errorf("the installed tutorial does not link to %s", link)
		}
	}
	if !strings.Contains(installed.texts["docs/README.md"], "](../proto/README.md)") {
		t.Error("the installed index does not link to the pages that lie beside the code")
	}
	for _, complaint := range ruleLinksResolve(installed, os.DirFS(dir)) {
		t.Error(complaint)
	}
}
