package archive

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/ctl/bench/localcell"
	"strake/e2e/testcell"
)

func (s *site) wantText(line, text string, env ...string) {
	s.Helper()
	if out := s.run(line, env...); !strings.Contains(out, text) {
		s.Fatalf("strake %s: got %s, want %q", line, out, text)
	}
}

func TestCommandsDestroyNothingBySurprise(t *testing.T) {
	shared := start(t)
	for name, test := range map[string]func(*site){"tenants": testTenants, "retention": testRetention, "recovery": testRecovery, "markers": testFolderMarkers,
		"removed": testRemovedVolumes} {
		t.Run(name, func(t *testing.T) {
			s := *shared
			s.TB = t
			test(&s)
		})
	}
}

func testTenants(s *site) {
	const lab = "STRAKE_TENANT=lab"
	for _, name := range []string{"t@1", "lab/t@1"} {
		s.snapshot(name, random(1, 4096))
		s.run("archive create " + name + " " + store)
	}
	s.refused("archive rm t@1 "+store+" --yes", "invalid-argument", "lab/t@1 or default/t@1", lab)
	s.wantText("archive verify t@1 "+store, "lab/t@1", lab)
	s.wantText("archive ls t "+store, "lab/t@1", lab)
	s.wantText("archive ls default/ "+store, "default/t@1", lab)
	s.wantText("archive rm t@1 "+store+" --yes --tenant lab", "removed lab/t@1")
	s.wantText("archive ls "+store, "no archives", lab)
	s.wantText("archive rm t@1 "+store+" --yes", "removed default/t@1")
	s.run("policy set t --every 1h --keep 1 --tenant lab")
	s.wantText("policy ls --tenant lab", "lab/t")
	s.wantText("policy ls --tenant other", "no policies")
	s.refused("policy rm t", "permission-denied", "--tenant lab", lab)
	s.wantText("policy rm t --tenant lab", "policy of lab/t")
}

func testRetention(s *site) {
	s.snapshot("p@mine", random(1, 4096))
	s.run("snapshot create p@auto-20200101-000000") // a user's, which no policy counts
	to := " --keep 1 --to " + store + " --s3-credentials " + s.credentials
	set := "policy set p --every 87600h" + to
	archives := func(enough func(n int) bool) {
		s.eventually("archive ls p "+store, func(out string) bool { return enough(strings.Count(out, "complete")) })
	}
	s.run("policy set p --every 1s --keep-archives 4800" + to)
	archives(func(n int) bool { return n >= 3 })
	s.run(set + " --keep-archives 2400")
	s.refused(set, "invalid-argument", "--keep-archives 2400")
	s.run("policy rm p")
	s.refused(set, "invalid-argument", "archives: p@auto-")
	s.run(set + " --yes")
	archives(func(n int) bool { return n == 1 })
	s.wantText("events", "no longer keeps it")
	s.wantText("snapshot ls p", "auto-20200101-000000")
}

func testRemovedVolumes(s *site) {
	store := store + "-removed"
	for _, name := range []string{"kept", "dropped"} {
		s.snapshot(name+"@1", random(1, 4096))
		s.run("policy set " + name + " --every 87600h --keep 1 --to " + store + " --s3-credentials " + s.credentials)
		s.eventually("archive ls "+store, contains(name+"@auto-"))
	}
	s.run("volume rm dropped --yes --now")
	s.eventually("archive ls dropped "+store, contains(" removed"))
	s.refused("archive expire kept "+store+" --on 1y --yes", "not-found", "removed volume")
	s.refused("archive expire "+store+" --on 1y", "invalid-argument", "dropped@auto-")
	s.run("archive expire " + store + " --on 1y --yes")
	s.wantText("archive ls dropped "+store, "removed; expires")

	s.cell = testcell.New(s.TB, localcell.Options{Binary: *strake, Chunkds: 3})
	s.wantText("archive restore --all --skip-removed "+store, "left out dropped")
	s.refused("volume show dropped", "not-found", "")
	s.refused("archive restore --all "+store+" --policies-to "+store, "conflict", "could not be restored") // the prefix is the first cell's
	s.wantText("archive restore --all "+store+" --policies-to "+store+"2", "dropped had been removed, and is back")
	s.refused("archive expire "+store+" --on 2020-01-01 --yes", "invalid-argument", "another cell")
	s.wantText("archive expire "+store+" --on 2020-01-01 --yes --force", "is removed")
	s.wantText("archive ls dropped "+store, "no archives")
}

func testRecovery(s *site) {
	data := random(1, 8192)
	for _, name := range []string{"good@1", "bad@1"} {
		s.snapshot(name, data)
		s.run("archive create " + name + " " + store)
	}
	for _, path := range s.objects("bad/data/*/*") {
		if info, err := os.Stat(path); err == nil && info.Size() > 8192 {
			s.must(os.Truncate(path, info.Size()-100))
		}
	}
	s.cell = testcell.New(s.TB, localcell.Options{Binary: *strake, Chunkds: 3})
	s.refused("archive restore --all "+store+"-typo", "not-found", "no archives")
	if out, _, err := s.try("archive restore --all " + store); err == nil || !strings.Contains(out, "restored good@1") || !strings.Contains(out, "failed: restore bad@1") {
		s.Errorf("got %v: %s", err, out)
	}
	s.wantText("archive ls bad "+store, " damaged ")
	s.refused("archive restore --salvage bad@1 "+store, "corrupt", "bad@1.salvaged has zeros")
	s.wantOutput("volume export bad - --bytes 8192", append(data[:4096], make([]byte, 4096)...))
	s.refused("policy set good --every 1h --keep 1 --to "+store+" --s3-credentials "+s.credentials, "conflict", "another cell")
}

// testFolderMarkers needs a server of its own: versitygw keeps objects as files, so it cannot
// store both DIR and DIR/FILE.
func testFolderMarkers(s *site) {
	objects := map[string]string{"in": "", "in/a": "", "in/a/": "", "in/a/f": "1", "in/a_$folder$": "", "in/b": "", "in/b.txt": "2", "in/b/f": "3",
		"in/empty": "", "in/empty.txt": "4", "in/void_$folder$": ""}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !r.URL.Query().Has("list-type") {
			http.ServeContent(w, r, "", time.Unix(1, 0), strings.NewReader(objects[strings.TrimPrefix(r.URL.Path, "/bucket/")]))
			return
		}
		fmt.Fprint(w, "<ListBucketResult>")
		for _, key := range slices.Sorted(maps.Keys(objects)) {
			if strings.HasPrefix(key, r.FormValue("prefix")) {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size><LastModified>1970-01-01T00:00:01Z</LastModified></Contents>", key, len(objects[key]))
			}
		}
		fmt.Fprint(w, "</ListBucketResult>")
	}))
	defer server.Close()
	s.run("dataset import m@1 s3://bucket/in --endpoint " + server.URL)
	s.wantText("dataset show m@1 -o json", `"files": 5`)
	s.wantText("dataset show m@1 -o json", `"directories": 3`)
	s.wantOutput("dataset cat m@1 b/f", []byte("3"))
}
