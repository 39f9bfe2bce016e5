package tidy

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// signposts are the pages that the messages, help texts and deployment files of some release
// name, each with the sections that they quote. Those releases are still in use, so each of
// these pages stays, and only links to where its subjects are now.
var signposts = map[string][]string{
	"docs/helm.md":       {"A cell that runs elsewhere", "Add or remove servers", "Uninstall"},
	"docs/kubernetes.md": {"Install", "Volumes"},
	"docs/nvme.md":       {"GPUDirect Storage", "RDMA and network settings"},
	"docs/operations.md": {"Upgrade", "A full cell"},
	"docs/rdma.md":       {"Install", "Vendors' drivers", "Set up the network"},
	"docs/security.md":   {"Move a running cell to TLS", "Revive an expired cell"},
	"docs/sizing.md":     {"The model"},
	"docs/slurm.md":      {"Set up"},

	"docs/reference/kubernetes.md": {"Volumes"},
	"docs/reference/rdma.md":       {"Vendors' drivers"},
}

// releasedAlerts are the alerts whose released rules link to a section of docs/runbook.md.
const releasedAlerts = `
	ArchiveOld CellUnhealthy CertificateExpires CollectorPauses DataAtRisk DataDegraded DataLost
	DeviceFailed DevicesUnmeasured GPUsWaitForStorage NoLeader ObjectiveBurnsFast ObjectiveMissed
	PolicyFailing Refuses ReservationNotMet ReservedBeyondCapacity ServerDown SpaceLow
	StandbyBehind StandbyFailing TenantNearQuota WritesStalled`

// TestPagesThatReleasesNameLeadOn relies on TestLinksResolve to follow the links that it finds.
func TestPagesThatReleasesNameLeadOn(t *testing.T) {
	pages := loadTreeAt(t, "../../docs").texts
	for page, sections := range signposts {
		for _, section := range sections {
			if !strings.Contains(pages[strings.TrimPrefix(page, "docs/")], "["+section+"](") {
				t.Errorf("%s has no link named %q", page, section)
			}
		}
	}
	runbook := anchors(pages["runbook.md"])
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
