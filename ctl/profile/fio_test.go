package profile

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"strake/ctl/profile/iotrace"
	"strake/internal/skiptest"
)

func analyze(r io.Reader) (*Profile, error) {
	var a Analyzer
	info, err := iotrace.Read(r, "", func(r iotrace.Record) error {
		a.Add(r)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return a.Profile("trace", info), nil
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fio runs fio in dir and returns its output.
func fio(t *testing.T, dir string, args ...string) []byte {
	t.Helper()
	if _, err := exec.LookPath("fio"); err != nil {
		skiptest.Missing(t, "fio is not installed")
	}
	var stderr bytes.Buffer
	cmd := exec.Command("fio", args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("fio %q: %v\n%s%s", args, err, out, &stderr)
	}
	return out
}

// fioProfile runs fio, and checks the profile of its log against fio's own counts.
func fioProfile(t *testing.T, dir string, args ...string) (p *Profile, log []byte) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "iolog")
	out := fio(t, dir, append([]string{"--output-format=json", "--write_iolog=" + path}, args...)...)
	type counts struct {
		Requests int64 `json:"total_ios"`
		Bytes    int64 `json:"io_bytes"`
	}
	var report struct {
		Jobs []struct{ Read, Write counts }
	}
	must(t, json.Unmarshal(out[bytes.IndexByte(out, '{'):], &report))
	log, err := os.ReadFile(path)
	must(t, err)
	p, err = analyze(bytes.NewReader(log))
	must(t, err)
	if want := report.Jobs[0]; want.Read != (counts{p.Read.Requests, p.Read.Bytes}) || want.Write != (counts{p.Write.Requests, p.Write.Bytes}) {
		t.Errorf("fio counts %+v, the profile %+v and %+v", want, p.Read, p.Write)
	}
	return p, log
}

func TestLogsOfFioAndTheJobsWrittenFromThem(t *testing.T) {
	for name, c := range map[string]struct {
		args                     string
		reads, sequential, small float64 // shares of the requests
		workingSet               int64   // 0 means not known
		class                    string
	}{
		"sequential reads":  {"--rw=read --bs=256k --size=8m --loops=2", 1, 0.98, 0, 8 * mib, "training"},
		"random reads":      {"--rw=randread --bs=4k --size=4m", 1, 0, 1, 4 * mib, "inference"},
		"sequential writes": {"--rw=write --bs=128k --size=8m --fsync=4", 0, 1, 0, 8 * mib, "checkpoint"},
		"mixed":             {"--rw=randrw --rwmixread=75 --bssplit=4k/80:16k/20 --percentage_random=70 --norandommap --size=16m", 0.75, 0.3, 0.8, 0, "inference"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			check := func(what string, p *Profile) {
				main := p.Read
				if c.reads == 0 {
					main = p.Write
				}
				small, _ := main.Sizes.upTo(4 * kib)
				near(t, what+": reads", p.ReadShare, c.reads, 0.05)
				near(t, what+": sequential", main.Sequential, c.sequential, 0.06)
				near(t, what+": 4 KiB", ratio(small, main.Requests), c.small, 0.06)
				if c.workingSet != 0 && p.WorkingSet.Bytes != c.workingSet || p.Recommendation.Class.Name != c.class || (p.Flush.Requests > 0) != (c.reads == 0) {
					t.Errorf("%s: working set %d, %d flushes, %+v", what, p.WorkingSet.Bytes, p.Flush.Requests, p.Recommendation.Class)
				}
			}
			p, log := fioProfile(t, dir, append([]string{"--name=a <b> c", "--ioengine=null"}, strings.Fields(c.args)...)...)
			check("version 3", p)

			// Version 2 is version 3 without times. Its job does not depend on how fast fio ran.
			log = bytes.Replace(regexp.MustCompile(`(?m)^\d+ `).ReplaceAll(log, nil), []byte("version 3"), []byte("version 2"), 1)
			p, err := analyze(bytes.NewReader(log))
			must(t, err)
			check("version 2", p)

			job, err := p.FioJob()
			must(t, err)
			must(t, os.WriteFile(filepath.Join(dir, "job.fio"), job, 0o644))
			again, _ := fioProfile(t, dir, "job.fio")
			check("the job", again)
			near(t, "the job's bytes", ratio(again.bytes(), p.bytes()), 1, 0.05)
			if again.Files[0].Name != FioFile {
				t.Errorf("the job uses %v", again.Files)
			}
		})
	}
}

func TestTimedJobsKeepThePace(t *testing.T) {
	t.Parallel()
	const steady = "rate=104883821,104883821\n" // 2,000 MiB in 19.995 s
	for want, p := range map[string]*Profile{steady: epochs(2, mib), "thinktime_blocks=200\nthinktime=58000000us\n": checkpoints()} {
		job, err := p.FioJob()
		if err != nil || !bytes.Contains(job, []byte(want)) {
			t.Errorf("want %q in\n%s%v", want, job, err)
		}
		dir := t.TempDir()
		must(t, os.WriteFile(filepath.Join(dir, "job.fio"), job, 0o644))
		fio(t, dir, "--parse-only", "--warnings-fatal", "job.fio")
	}
}
