package ctl

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/activity"
	"strake/ctl/cli"
	"strake/ctl/commands/qoscmd"
)

// asked runs a verb that must succeed and reads its JSON.
func asked(t *testing.T, cell string, into any, args ...string) {
	t.Helper()
	out, bad, code := run(append(args, "--cell", cell, "-o", "json")...)
	if code != 0 {
		t.Fatalf("%q: exit %d, %s", args, code, bad)
	}
	if err := json.Unmarshal([]byte(out), into); err != nil {
		t.Fatalf("%q: %v in %s", args, err, out)
	}
}

// TestClassesAndReservationsByHand: an objective set at run time is judged, a class
// that was added serves a volume, a reservation is kept once the devices were
// measured, and the commands that show it all agree.
func TestClassesAndReservationsByHand(t *testing.T) {
	t.Parallel()
	cell, dir := devTest(t, 2), t.TempDir()
	var class client.Class
	asked(t, cell, &class, "class", "set", "inference", "--slo", "0")
	asked(t, cell, &class, "class", "add", "nightly", "--weight", "30", "--slo", "10s")
	if class.Number < 16 || class.Weight != 30 || class.SLO != 10*time.Second {
		t.Fatalf("%+v", class)
	}
	if asked(t, cell, &class, "class", "set", "nightly", "--slo-size", "1MiB"); class.Weight != 30 || class.SLOBytes != 1<<20 {
		t.Errorf("%+v, want what was not given kept", class)
	}
	in, trace := filepath.Join(dir, "in"), filepath.Join(dir, "trace")
	must(t, os.WriteFile(in, bytes.Repeat([]byte("0123456789abcdef"), 8<<16), 0o644))
	var v client.VolumeInfo
	if asked(t, cell, &v, "volume", "create", "v", "--size", "64MiB", "--class", "nightly"); v.Class != "nightly" {
		t.Errorf("the new volume says that it is of class %s", v.Class)
	}
	// The chunk servers know the class once the objective is judged.
	var kept []activity.Attainment
	deadline := time.Now().Add(30 * time.Second)
	for len(kept) == 0 || kept[0].Judged5m == 0 {
		if time.Now().After(deadline) {
			t.Fatalf("nothing was judged: %+v", kept)
		}
		if _, bad, code := run("volume", "import", "v", in, "--yes", "--trace", trace, "--cell", cell); code != 0 {
			t.Fatalf("import: %s", bad)
		}
		asked(t, cell, &kept, "slo")
	}
	if kept[0].Class != "nightly" || kept[0].Kept1h != 1 || !kept[0].Met {
		t.Errorf("%+v", kept)
	}
	traceHas(t, trace, class.Number)

	var got client.Admission
	for said := ""; !got.Fits; {
		if time.Now().After(deadline) {
			t.Fatalf("nothing can be reserved: %s", said)
		}
		out, bad, code := run("reserve", "create", "job-1", "--class", "nightly", "--bandwidth", "4KiB", "--ttl", "1h", "--cell", cell, "-o", "json")
		if said = bad; code == 0 {
			must(t, json.Unmarshal([]byte(out), &got))
		}
	}
	var again client.Admission
	asked(t, cell, &again, "reserve", "create", "job-1", "--class", "nightly", "--bandwidth", "4KiB", "--ttl", "1h")
	if again.Reservation.ID != got.Reservation.ID || got.Reserved.Bytes != 4096 {
		t.Errorf("an equal repeat gives %+v, the first %+v", again, got)
	}
	onlyCheckpointsAreReserved(t, cell)
	refusalsAreForPeople(t, cell)
	reservationShowsItsJobsReads(t, cell)
	jobsHaveTwoNames(t, cell)
	classesShowTheJob(t, cell)
	var e qoscmd.Explanation
	asked(t, cell, &e, "explain", "class", "nightly", "--window", "200ms")
	if len(e.Reasons) == 0 || e.Class.Class != "nightly" {
		t.Errorf("%+v", e)
	}
	var r activity.Rates
	asked(t, cell, &r, "top", "--interval", "200ms", "--rounds", "1")
	if len(r.Servers) != 2 || len(r.Classes) == 0 {
		t.Errorf("%+v", r)
	}
	tenantsShareAJobName(t, cell)
}

// tenantsShareAJobName reserves job-1 for another tenant too, and removes both.
func tenantsShareAJobName(t *testing.T, cell string) {
	t.Helper()
	for range 2 {
		asked(t, cell, &client.Admission{}, "reserve", "create", "job-1", "--tenant", "speech", "--bandwidth", "4KiB")
	}
	asked(t, cell, &map[string]string{}, "reserve", "rm", "speech/job-1")
	asked(t, cell, &map[string]string{}, "reserve", "rm", "job-1")
}

// onlyCheckpointsAreReserved gives --checkpoint-bandwidth without another rate.
func onlyCheckpointsAreReserved(t *testing.T, cell string) {
	t.Helper()
	var a client.Admission
	asked(t, cell, &a, "reserve", "create", "saver", "--checkpoint-bandwidth", "4KiB")
	if r := a.Reservation; r.Class != "checkpoint" || r.Rate.Bytes != 4096 || r.CheckpointBytes != 0 {
		t.Errorf("got %+v, want 4 KiB/s in the class checkpoint", r)
	}
	runOK(t, "reserve rm saver --cell "+cell)
}

// reservationShowsItsJobsReads exports a volume for job-1 until the leader has heard of it.
func reservationShowsItsJobsReads(t *testing.T, cell string) {
	t.Helper()
	show := func() string { out, _, _ := run("reserve", "show", "job-1", "--cell", cell); return out }
	if out := show(); !strings.Contains(out, "no I/O names this job") || !strings.Contains(out, "stall time") {
		t.Errorf("before the job has read:\n%s", out)
	}
	for t.Context().Err() == nil && strings.Contains(show(), "no I/O names this job") {
		if _, bad, code := run("volume", "export", "v", os.DevNull, "--job", "job-1", "--cell", cell); code != 0 {
			t.Fatalf("export: %s", bad)
		}
	}
}

// jobsHaveTwoNames uses job-1, and a reservation that is stored with its tenant, as Slurm's are.
func jobsHaveTwoNames(t *testing.T, cell string) {
	t.Helper()
	asked(t, cell, &client.Admission{}, "reserve", "create", "default/slurm.lab.1", "--bandwidth", "1KiB")
	asked(t, cell, &client.Admission{}, "reserve", "create", "vision/slurm.lab.2", "--tenant", "vision", "--bandwidth", "1KiB")
	for name, stored := range map[string]string{"default/job-1": "job-1", "slurm.lab.1": "default/slurm.lab.1"} {
		for _, verb := range []string{"show", "renew"} {
			var r client.Reservation
			if asked(t, cell, &r, "reserve", verb, name); r.Job != stored {
				t.Errorf("%s %s: got %+v", verb, name, r)
			}
		}
	}
	for name, says := range map[string]string{"": "name is empty", "slurm.lab.2": "name it vision/slurm.lab.2", "vision/job-1": "has no reservation"} {
		for _, verb := range []string{"show", "renew", "rm"} {
			if _, bad, code := run("reserve", verb, name, "--cell", cell); code != cli.ExitFailed || !strings.Contains(bad, says) {
				t.Errorf("%s %q: exit %d, %s; want %q", verb, name, code, bad, says)
			}
		}
	}
	asked(t, cell, &map[string]string{}, "reserve", "rm", "slurm.lab.1")
	asked(t, cell, &map[string]string{}, "reserve", "rm", "vision/slurm.lab.2")

	var a client.Admission
	runOK(t, "reserve create lab/early --bandwidth 1KiB --cell "+cell) // of the default tenant, as there is no such tenant yet
	runOK(t, "tenant create lab --cell "+cell)
	refusedAll(t, cell, []refusal{{"reserve show early --tenant lab", "not-found", "no reservation"}})
	if asked(t, cell, &a, "reserve", "create", "lab/run", "--bandwidth", "1KiB"); a.Reservation.Tenant != "lab" {
		t.Errorf("lab/run is reserved as %+v", a.Reservation)
	}
	runOK(t, "reserve rm lab/early --cell "+cell)
	runOK(t, "reserve rm lab/run --cell "+cell)
}

// refusalsAreForPeople wants rates with their units, and classes by their names.
func refusalsAreForPeople(t *testing.T, cell string) {
	t.Helper()
	for refused, says := range map[string]string{
		"reserve create job-1 --class nightly --bandwidth 5KiB": "it has 4 KiB/s in class nightly",
		"reserve create job-2 --bandwidth 900TiB":               "900 TiB/s are requested",
		"reserve create job-2 --bandwidth 900TiB --dry-run":     "900 TiB/s",
		"class set nightly --limit 1KiB":                        "1 KiB/s, want at least 256 KiB/s",
		"class rm nightly --yes":                                "class nightly",
		"class rm nightly":                                      "--yes",
	} {
		if out, bad, code := run(append(strings.Fields(refused), "--cell", cell)...); code != cli.ExitFailed || !strings.Contains(out+bad, says) {
			t.Errorf("%s: exit %d, %s%s; want %q", refused, code, out, bad, says)
		}
	}
}

// classesShowTheJob wants 4 KiB a second in nightly, and nothing in another class.
func classesShowTheJob(t *testing.T, cell string) {
	t.Helper()
	var list []activity.BookedClass
	asked(t, cell, &list, "class", "ls")
	for _, c := range list {
		if want := map[string]int{"nightly": 1}[c.Name]; c.Jobs != want || c.ByJobs.Bytes != int64(want)*4096 {
			t.Errorf("%+v, want %d jobs", c, want)
		}
	}
	for _, verb := range []string{"class ls", "class show nightly"} {
		if out, _, _ := run(append(strings.Fields(verb), "--cell", cell)...); !strings.Contains(out, qoscmd.RateText(client.Rate{Bytes: 4096})) {
			t.Errorf("%s:\n%s", verb, out)
		}
	}
}

func TestAGlobalFlagIsNoChangeOfAClass(t *testing.T) {
	bubble(t, func(t *testing.T) {
		if _, bad, code := run("class", "set", "training", "--cell", devTest(t, 2)); code != cli.ExitUsage {
			t.Errorf("exit %d, %s", code, bad)
		}
	})
}

// traceHas wants writes of a class in a trace.
func traceHas(t *testing.T, path string, class uint32) {
	t.Helper()
	f, err := os.Open(path)
	must(t, err)
	defer f.Close()
	written, flushes := int64(0), 0
	_, err = client.ReadTrace(f, func(r client.TraceRecord) error {
		switch {
		case r.Op == client.TraceWrite && uint32(r.Class) == class && r.Took > 0:
			written += r.Length
		case r.Op == client.TraceFlush:
			flushes++
		}
		return nil
	})
	if err != nil || written != 8<<20 || flushes == 0 {
		t.Errorf("%d bytes written and %d flushes in the trace, %v", written, flushes, err)
	}
}

func TestOnlyANewClassHasADefaultWeight(t *testing.T) {
	for verb, want := range map[string]bool{"add": true, "set": false} {
		if out, _, _ := run("class", verb, "--help"); strings.Contains(out, "(default 100)") != want {
			t.Errorf("class %s, want a default: %v\n%s", verb, want, out)
		}
	}
}
