package plancmd

import (
	"bytes"
	"encoding/json"
	"math"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
)

const hardware = "--servers 12 --devices 8 --device-size 7.68TB"

func plan(args ...string) (stdout, stderr string, code int) {
	var out, bad bytes.Buffer
	program := cli.Program{Commands: []func(*cli.App) []*cobra.Command{Commands}}
	code = program.Main(append([]string{"plan"}, args...), &out, &bad)
	return out.String(), bad.String(), code
}

func planJSON(t *testing.T, args string) (r report) {
	t.Helper()
	out, bad, code := plan(strings.Fields(args + " -o json")...)
	if err := json.Unmarshal([]byte(out), &r); err != nil || code != 0 {
		t.Fatalf("%s: exit %d, %v: %s", args, code, err, bad)
	}
	return r
}

func TestFlagsReachTheModel(t *testing.T) {
	r := planJSON(t, hardware+" --k 8 --m 2 --link-gbps 100 --write-bandwidth 1GB/s")
	if r.RawBytes != 737.28e12 || math.Abs(r.UsableBytes-737.28e12*0.95*0.8) > 1 || r.Read.Rate != 150e9 || math.Abs(r.Write.Rate-76.8e9) > 1 {
		t.Errorf("%+v", r)
	}
	if s := planJSON(t, hardware+" --nodes 2 --node-link-gbps 8").Streams; s.OneReader.Rate != 0.9e9 || s.OwnFiles.Rate != 1.8e9 {
		t.Errorf("two nodes with 1 GB/s each get %+v", s)
	}
	base := planJSON(t, hardware)
	if faster := planJSON(t, hardware+" --rebuild-share 20 --fill 35%"); math.Abs(4*faster.RebuildServer.Seconds/base.RebuildServer.Seconds-1) > 1e-9 {
		t.Errorf("half the data at twice the share takes %v, against %v", faster.RebuildServer, base.RebuildServer)
	}
	if worse := planJSON(t, hardware+" --afr 2"); math.Abs(worse.LossNew.PerYear/base.LossNew.PerYear-8) > 0.01 {
		t.Errorf("twice the failures lose %g, against %g", worse.LossNew.PerYear, base.LossNew.PerYear)
	}
}

func TestTheManualShowsTheRealOutput(t *testing.T) {
	page, err := os.ReadFile("../../capacity/README.md")
	if err != nil {
		t.Fatal(err)
	}
	if out, _, _ := plan(strings.Fields(hardware)...); !strings.Contains(string(page), "$ strake plan "+hardware+"\n"+out+"```") {
		t.Errorf("ctl/capacity/README.md lacks:\n%s", out)
	}
}

func TestTheHardwareGuideHasTheFiguresOfItsCommands(t *testing.T) {
	page, err := os.ReadFile("../../../docs/guides/hardware.md")
	if err != nil {
		t.Fatal(err)
	}
	commands := regexp.MustCompile(`(?m)^strake plan (.*)`).FindAllStringSubmatch(string(page), -1)
	for title, label := range map[string]string{
		"Data to plan for":                 "plan for",
		"All reads together, at most":      "read +at most",
		"All writes together, at most":     "write +at most",
		"One reader":                       "one reader +about",
		"One writer":                       "one writer +about",
		"16 nodes that read the same file": "the same file +about",
		"16 nodes that read a file each":   "a file each +about",
		"Rebuild of a server":              "rebuild a server",
	} {
		figure := regexp.MustCompile(label + ` +([\d.]+ [\w/]+)`)
		row := "| " + title + " |"
		for _, command := range commands {
			out, bad, _ := plan(strings.Fields(command[1])...)
			match := figure.FindStringSubmatch(out)
			if match == nil {
				t.Fatalf("%s does not print %q:\n%s%s", command[0], label, out, bad)
			}
			row += " " + match[1] + " |"
		}
		if !strings.Contains(string(page), row+"\n") {
			t.Errorf("the guide lacks the row %s", row)
		}
	}
}

func TestWhatTheCellCanLoseFollowsItsRacks(t *testing.T) {
	for racks, want := range map[string]string{"1": "any 2 servers", "2": "any 2 servers", "3": "any 1 rack, or any 2 servers", "6": "any 2 racks", "12": "any 2 racks"} {
		r := planJSON(t, hardware+" --racks "+racks)
		if warns := strings.Contains(strings.Join(r.Warnings, ""), "one rack"); r.CanLoseText != want || warns != (racks == "2") {
			t.Errorf("%s racks: %q with the warnings %q, want %q", racks, r.CanLoseText, r.Warnings, want)
		}
	}
}

func TestWarnings(t *testing.T) {
	for args, want := range map[string]string{
		"--servers 6 --devices 1 --device-size 1T":                          "takes 7 servers",
		hardware + " --fill 90":                                             "no room",
		"--servers 100 --devices 12 --device-size 4T":                       "--shard-length 256MiB",
		"--servers 100000 --devices 64 --device-size 1PiB --k 16 --afr 100": "several cells",
	} {
		if got := planJSON(t, args).Warnings; !strings.Contains(strings.Join(got, "\n"), want) {
			t.Errorf("%s: %q, want %q", args, got, want)
		}
	}
}

func TestImpossibleCellsAreUsageErrors(t *testing.T) {
	if _, bad, code := plan(); code != 2 || !strings.Contains(bad, "required") {
		t.Errorf("no flags: exit %d: %s", code, bad)
	}
	for _, flag := range []string{"--servers=5", "--servers=-1", "--servers=100001", "--devices=65", "--racks=0", "--racks=13", "--device-size=7680", "--device-size=8Tb",
		"--read-bandwidth=6", "--link-gbps=NaN", "--link-gbps=0", "--k=260", "--m=0", "--shard-length=100MiB", "--fill=0.7", "--fill=96",
		"--nodes=0", "--node-link-gbps=NaN", "--afr=NaN", "--afr=0", "--rebuild-share=0.1", "--rebuild-share=101", "--rebuild-after=-1s"} {
		name, _, _ := strings.Cut(flag, "=")
		if out, bad, code := plan(append(strings.Fields(hardware), flag)...); code != 2 || out != "" || !strings.Contains(bad, name) {
			t.Errorf("%s: exit %d: %s", flag, code, bad)
		}
	}
}
