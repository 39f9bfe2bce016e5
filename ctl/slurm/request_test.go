package slurm

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
)

const fullDirective = "#STRAKE bandwidth=2GiB/s class=training dataset=imagenet@v1 scratch=500GiB"

func TestSpellingsOfOneRequest(t *testing.T) {
	want := Request{Rate: client.Rate{Bytes: 2 << 30}, Class: "training", Datasets: []string{"imagenet@v1"}, Scratch: 500 << 30}
	for _, script := range []string{
		fullDirective,
		fullDirective + "\n#SBATCH hetjob\n" + fullDirective,
		"#!/bin/sh\n#SBATCH -N2\n\n# strake is our storage\n" + fullDirective + "\nsrun train\n#STRAKE nonsense",
		"\ufeff" + fullDirective + " \t\r\n\r\n",
		fullDirective + " # for the first epoch: iops=1",
		"#STRAKE bandwidth=2GiB/s \\\n#STRAKE class=training\n#STRAKE\n#STRAKE dataset=imagenet@v1 scratch=500GiB",
		"#STRAKE\tBandwidth = 2 gib/s,\u00a0CLASS=Training dataset='strake://imagenet@v1/' --scratch=\"500G\" prefetch=Yes",
		"#STRAKE bandwidth=2GiB/s,class=training,dataset=imagenet@v1,scratch=500GiB",
		fullDirective + "\nsbatch <<EOF\n#STRAKE iops=1\nEOF\n",
		fullDirective + "\necho '#!/bin/sh\n#STRAKE iops=1' | sbatch\n",
		fullDirective + "\ntrue\n##STRAKE iops=1\n",
		fullDirective + "\n" + strings.Repeat("echo long script\n", 1<<16),
	} {
		if got, err := ParseRequest(strings.NewReader(script)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%.200q: got %+v, %v; want %+v", script, got, err, want)
		}
	}
}

func TestTheOtherKeys(t *testing.T) {
	got, err := ParseRequest(strings.NewReader("#STRAKE iops=20k tier=warm prefetch=no scratch=100MB dataset='a@1','t/b@2' c@1 dataset=a@2"))
	want := Request{Rate: client.Rate{Ops: 20000}, Tier: "warm", NoPrefetch: true, Scratch: 100003840, Datasets: []string{"a@1", "t/b@2", "c@1", "a@2"}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestMalformedDirectivesAreRefusedWithTheirLine(t *testing.T) {
	var many string
	for i := range maxDatasets + 1 {
		many += fmt.Sprintf(" dataset=d@%d", i)
	}
	for line, cause := range map[string]string{
		"#STRAKE bandwith=1G":                      "unknown key",
		"#STRAKE tenant=other":                     "unknown key",
		"#STRAKE bandwidth":                        "is not KEY=VALUE",
		"#STRAKE bandwidth=":                       "bandwidth",
		"#STRAKE bandwidth=0":                      "must be from 1",
		"#STRAKE bandwidth=-1G":                    "bandwidth",
		"#STRAKE bandwidth=10Gbit/s":               "ambiguous",
		"#STRAKE scratch=1KiB":                     "must be from",
		"#STRAKE scratch=99999999EiB":              "scratch",
		"#STRAKE class=a":                          "set twice",
		"#STRAKE bandwidth=2000":                   "give it a unit",
		"#STRAKE scratch=500":                      "with a unit",
		"#STRAKE tier=":                            "has no value",
		"#STRAKE dataset=$DATA@v1":                 "not expanded",
		`#STRAKE iops=1\`:                          "a space before the backslash",
		"\ufeff#STRAKE iops=1":                     "byte order mark",
		"#STRAKE tier=cold":                        "tier",
		"#STRAKE prefetch=maybe":                   "yes or no",
		"#STRAKE dataset=imagenet":                 "has no tag",
		"#STRAKE dataset=a@1 dataset=t/a@1":        "named twice",
		"#STRAKE dataset=../../etc@x":              "dataset",
		"#STRAKE dataset=$(reboot)@v1":             "dataset",
		"#STRAKE dataset=a@1;reboot":               "dataset",
		"#STRAKE dataset=--help@v1":                "dataset",
		"#STRAKE" + many:                           "at most 16",
		"#STRAKEscratch=1G":                        "a space must follow",
		"#strake scratch=1G":                       "in capitals",
		"  #STRAKE scratch=1G":                     "line 3 starts with a space",
		`#STRAKE scratch=1G # big \`:               "backslash",
		"#STRAKE " + strings.Repeat("x", 5000):     "longer than",
		"#STRAKE dataset=a@1\x1b[2J\x00 scratch=1": "dataset",
	} {
		_, err := ParseRequest(strings.NewReader("#!/bin/sh\n#STRAKE class=training\n" + line + "\ntrue\n"))
		if errs.KindOf(err) != errs.InvalidArgument || !strings.Contains(err.Error(), fmt.Sprintf("line 3, %.200q", line)) || !strings.Contains(err.Error(), cause) {
			t.Errorf("%.80q: got %v, want line 3 and %q", line, err, cause)
		} else if strings.ContainsAny(err.Error(), "\x1b\x00") {
			t.Errorf("%q has control characters", err)
		}
	}
}

func TestScriptsWithoutUsableDirectivesAreRefused(t *testing.T) {
	for script, cause := range map[string]string{
		"":                       "no #STRAKE settings",
		"#STRAKE\n":              "no #STRAKE settings",
		"true\n" + fullDirective: "line 1 is a command",
		"#STRAKE iops=1\nset -e\n#STRAKE scratch=1G":          `line 3, "#STRAKE scratch=1G": line 2 is a command`,
		"#STRAKE iops=1 \\\n  scratch=1G":                     "must also start with #STRAKE",
		"#STRAKE iops=1 \\\n# scratch=1G":                     "must also start with #STRAKE",
		"\xff\xfe#\x00!\x00":                                  "UTF-16",
		"#!/bin/sh\r\n#STRAKE iops=1\r\n":                     "DOS line breaks",
		"\ufeff#!/bin/sh\n#STRAKE iops=1":                     "byte order mark",
		"#!/bin/sh\r#STRAKE iops=1\r":                         "CR alone",
		"#STRAKE iops=1\n \n#STRAKE tier=hot":                 "line 2 starts with a space",
		strings.Repeat("#\n", maxHeaderBytes) + fullDirective: "more than 256",
	} {
		if _, err := ParseRequest(strings.NewReader(script)); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%.40q: got %v, want %q", script, err, cause)
		}
	}
}

// FuzzParseRequest checks I1: accepted text is safe as an argument, a path and a variable.
func FuzzParseRequest(f *testing.F) {
	f.Add(fullDirective)
	f.Add("#!/bin/sh\n#STRAKE dataset=t/a@1,b@2 \\\n#STRAKE tier=hot # x\n")
	safe := regexp.MustCompile(`^([a-z0-9][a-z0-9._-]*[/@]?)*$`)
	f.Fuzz(func(t *testing.T, script string) {
		r, _ := ParseRequest(strings.NewReader(script))
		for _, text := range append(r.Datasets, r.Class, r.Tier) {
			if !safe.MatchString(text) {
				t.Errorf("accepted %q", text)
			}
		}
	})
}

func TestNamesAreValidDistinctAndLeadBackToTheirJob(t *testing.T) {
	const id = 1<<32 - 1
	long := strings.Repeat("n", 70)
	parts := []string{"a", "A", "a.b", "a-b", "a.1", "gpu-017.example.org", long[:22], long, long + "x", "é", ""}
	seen := map[string]bool{}
	for _, cluster := range parts {
		for _, node := range parts {
			p := Plan{Tenant: "t", Job: jobName(cluster, id)}
			volume := p.scratchVolume(node, "0a0a0a")
			if _, err := layout.ParseVolumeName(volume); err != nil || seen[volume] || jobOfVolume(cluster, "0a0a0a", volume) != id || jobOf(cluster, "t/"+p.Job) != id {
				t.Errorf("cluster %q, node %q: %s: %v", cluster, node, volume, err)
			}
			seen[volume] = true
		}
	}
	for _, name := range []string{"slurm.a.7", "slurm.ab.7.n", "slurm.a.07.n", "slurm.a.7.n.copy", "slurm.a.7.", "slurm.a.x.n", "my-slurm.a.7.n"} {
		if id := jobOfVolume("a", "0a0a0a", name); id != 0 {
			t.Errorf("volume %s is taken for the scratch of job %s", name, id)
		}
	}
}

func TestUnexpectedOutputOfSqueueIsNotAnEmptyQueue(t *testing.T) {
	jobs, err := parseJobs("7|RUNNING|5|6|1|(null)|#STRAKE iops=1\n#STRAKE tier=hot|N/A|t|\n8|PENDING|5|6|0|x|(null)|8|t|\n", "|")
	want := map[JobID]Job{7: {7, running, 5, 6, 1, "", "#STRAKE iops=1\n#STRAKE tier=hot", 0, "t"}, 8: {8, pending, 5, 6, 0, "x", "", 8, "t"}}
	if err != nil || !reflect.DeepEqual(jobs, want) {
		t.Errorf("got %+v, %v", jobs, err)
	}
	for _, out := range []string{"7 RUNNING\n", "7|RUNNING|\n", "7_1|RUNNING|5|6|1|||||\n", "7||5|6|1|||||\n"} {
		if jobs, err := parseJobs(out, "|"); err == nil {
			t.Errorf("%q: got %+v", out, jobs)
		}
	}
}

func TestAUserFromWhomSlurmHidesJobsIsRefused(t *testing.T) {
	for _, c := range []struct {
		private string
		uid     int
		want    errs.Kind
	}{{"none", 1000, errs.OK}, {"usage", 1000, errs.OK}, {"accounts,jobs,usage", 1000, errs.PermissionDenied}, {"jobs", 64030, errs.OK}, {"jobs", 0, errs.OK}} {
		config := "ClusterName             = lab\nPrivateData             = " + c.private + "\nSlurmUser               = slurm(64030)\n"
		if name, err := clusterOf(config, c.uid); errs.KindOf(err) != c.want || err == nil && name != "lab" {
			t.Errorf("%+v: got %q, %v", c, name, err)
		}
	}
}

func TestCheckpointBandwidthAddsToAReservation(t *testing.T) {
	if r, err := ParseRequest(strings.NewReader(fullDirective + " checkpoint-bandwidth=1GiB/s")); err != nil || r.Checkpoint != 1<<30 {
		t.Errorf("%+v, %v", r, err)
	}
	if _, err := ParseRequest(strings.NewReader("#STRAKE checkpoint-bandwidth=1GiB/s")); errs.KindOf(err) != errs.InvalidArgument {
		t.Errorf("without a reservation: %v", err)
	}
}
