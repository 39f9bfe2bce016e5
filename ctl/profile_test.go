package ctl

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"strake/ctl/bench/replay"
	"strake/ctl/cli"
	"strake/ctl/profile"
)

func runJSON[T any](t *testing.T, args ...string) (v T) {
	t.Helper()
	out, bad, code := run(append(args, "-o", "json")...)
	if err := json.Unmarshal([]byte(out), &v); code != 0 || err != nil {
		t.Fatalf("%q: exit %d, %s, %v", args, code, bad, err)
	}
	return v
}

func TestARecordedTraceIsProfiledAndReplayed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cell, dir := devTest(t, 2), t.TempDir()
		data, trace, content := filepath.Join(dir, "data"), filepath.Join(dir, "trace"), strings.Repeat("precious", 1<<17)
		must(t, os.WriteFile(data, []byte(content), 0o644))
		for _, args := range [][]string{{"import", "v", data, "--create"}, {"export", "v", data, "--force", "--trace", trace}} {
			if _, bad, code := run(append([]string{"--cell", cell, "volume"}, args...)...); code != 0 {
				t.Fatal(bad)
			}
		}
		if p := runJSON[profile.Profile](t, "profile", trace); p.Format != "strake" || p.Read.Bytes != 1<<20 || p.Read.Latency == nil || p.Depth == nil {
			t.Errorf("%+v", p)
		}
		r := runJSON[replay.Result](t, "bench", "replay", trace, "--cell", cell)
		if r.Read.Bytes != 1<<20 || r.PreparedBytes != 1<<20 || r.Read.Latency.P50 < 100 { // the network takes 50 us each way
			t.Errorf("%+v, %+v", r, r.Read.Latency)
		}

		// A log that writes to a real file, under the name of a real volume.
		log := filepath.Join(dir, "log")
		must(t, os.WriteFile(log, []byte("fio version 3 iolog\n0 "+data+" write 0 4096\n9 v write 1 99\n9 v sync 0 0\n2000000 v trim 0 9000000000000\n"), 0o644))
		if r = runJSON[replay.Result](t, "bench", "replay", log, "--cell", cell); r.Requests != 4 || r.Write.Bytes != 4195 || r.Seconds < 2 {
			t.Errorf("%+v", r)
		}
		if r = runJSON[replay.Result](t, "bench", "replay", log, "--cell", cell, "--requests", "1"); r.Requests != 1 {
			t.Errorf("%+v", r)
		}
		refusedAll(t, cell, []refusal{
			{"bench replay " + log + " --volume v", "already-exists", "only to a volume that it creates"},
			{"bench replay " + trace + " --size 512KiB", "out-of-range", "raise --size"},
			{"bench replay " + data, "invalid-argument", "line 1"},
		})
		file, err := os.ReadFile(data)
		must(t, err)
		if volume, _, _ := run("volume", "export", "v", "-", "--cell", cell); volume != content || string(file) != content {
			t.Error("a replay changed the volume or the file")
		}
		if out, _, _ := run("volume", "ls", "--cell", cell); strings.Contains(out, "replay") {
			t.Errorf("a replay left its volume:\n%s", out)
		}
	})
}

func TestProfileOverwritesNothingUnasked(t *testing.T) {
	t.Chdir(t.TempDir())
	const log = "fio version 2 iolog\nf read 0 4096\n"
	must(t, os.WriteFile("log", []byte(log), 0o644))
	stdin, err := os.Open("log")
	must(t, err)
	defer stdin.Close()
	defer func(old *os.File) { os.Stdin = old }(os.Stdin)
	os.Stdin = stdin
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"profile - --html log --force", cli.ExitUsage, "is the trace"},
		{"profile log --html page --fio job", 0, "Recommended"},
		{"profile log --html page", cli.ExitFailed, "--force"},
		{"profile log --html page --force", 0, "wrote page"},
		{"profile log --fio -", 0, "[profile]"},
		{"profile log --fio ./log --force", cli.ExitUsage, "is the trace"},
		{"profile log --fio x --html ./x", cli.ExitUsage, "the same file"},
		{"profile log --trace log", cli.ExitUsage, "--trace"},
		{"bench replay log --trace log", cli.ExitUsage, "--trace"},
		{"bench replay log --speed NaN", cli.ExitUsage, "--speed"},
		{"profile missing --html other", cli.ExitFailed, "missing"},
	} {
		if out, bad, code := run(strings.Fields(c.args)...); code != c.code || !strings.Contains(out+bad, c.want) {
			t.Errorf("%s: exit %d, %s%s", c.args, code, out, bad)
		}
	}
	files, _ := filepath.Glob("*")
	if got, _ := os.ReadFile("log"); string(got) != log || strings.Join(files, " ") != "job log page" {
		t.Errorf("files %q, log %q", files, got)
	}
}
