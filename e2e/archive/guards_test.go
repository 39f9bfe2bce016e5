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

	"strake/ctl/bench/cluster"
)

func (s *site) wantText(line, text string, env ...string) {
	s.Helper()
	if out := s.run(line, env...); !strings.Contains(out, text) {
		s.Fatalf("strake %s: got %s, want %q", line, out, text)
	}
}

func TestCommandsDestroyNothingBySurprise(t *testing.T) {
	shared := start(t)
	for name, test := range map[string]func(*site){"tenants": testTenants, "retention": testRetention, "recovery": testRecovery, "markers": testFolderMarkers} {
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
	s.run("snapshot create p@auto-20200101-000000")
	s.run("snapshot create p@auto-20200102-000000")
	set := "policy set p --every 87600h --keep 1 --to " + store + " --s3-credentials " + s.credentials
	archives := func(n int) {
		s.eventually("archive ls p "+store, func(out string) bool { return strings.Count(out, "complete") == n })
	}
	s.refused(set+" --keep-archives 48", "invalid-argument", "would delete 2 snapshots")
	s.run(set + " --keep-archives 48 --yes")
	archives(3)
	s.run(set + " --keep-archives 24")
	s.refused(set, "invalid-argument", "--keep-archives 24")
	s.run("policy rm p")
	s.refused(set, "invalid-argument", "2 archives")
	s.run(set + " --yes")
	archives(1)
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
	s.cell = cluster.New(s.TB, cluster.Options{Binary: *strake, Chunkds: 3})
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
