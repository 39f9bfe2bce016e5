package archive

import (
	"bytes"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sync/errgroup"

	"strake/ctl/bench/localcell"
	"strake/e2e/archive/s3test"
	"strake/internal/porttest"
)

// unreliable makes the first attempt of every request fail, with each fault in turn.
func unreliable() func(*http.Request) s3test.Fault {
	seen, n := map[string]bool{}, 0
	return func(r *http.Request) s3test.Fault {
		request := r.Method + r.URL.String() + r.Header.Get("Range")
		if seen[request] = !seen[request]; !seen[request] {
			return s3test.None
		}
		n++
		if strings.HasSuffix(r.URL.Path, ".manifest") && r.Method == http.MethodPut {
			return s3test.LoseReply
		}
		return []s3test.Fault{s3test.Throttle, s3test.Drop, s3test.LoseReply, s3test.CutReply}[n%4]
	}
}

// killAt runs a command, and kills it when the nth matching request arrives.
func (s *site) killAt(line, method, pathPart string, n int) {
	s.Helper()
	cmd, reached := s.command(line), make(chan struct{})
	s.proxy.Inject(func(r *http.Request) s3test.Fault {
		if r.Method != method || !strings.Contains(r.URL.Path, pathPart) {
			return s3test.None
		}
		if n--; n == 0 {
			close(reached)
		} else if n > 0 {
			return s3test.None
		}
		return s3test.Drop
	})
	defer s.proxy.Inject(nil)
	s.must(cmd.Start())
	go func() { <-reached; _ = cmd.Process.Kill() }()
	if err := cmd.Wait(); err == nil || cmd.ProcessState.Exited() {
		s.Fatalf("strake %s ended before it was killed: %v", line, err)
	}
}

func (s *site) objects(pattern string) []string {
	paths, err := filepath.Glob(filepath.Join(s.server.Dir, "cell", "default", pattern))
	s.must(err)
	return paths
}

func TestArchivesSurviveAnUnreliableStore(t *testing.T) {
	s, data := start(t), random(1, 20<<20)
	s.snapshot("v@1", data)
	s.proxy.Inject(unreliable())
	s.run("archive create v@1 " + store)
	s.run("archive verify v@1 " + store + "/")
	s.run("archive restore v@1 " + store + " --as copy")
	s.wantOutput("volume export copy@1 -", data)
	s.refused("archive rm v@1 "+store, "invalid-argument", "--yes")
	s.run("archive rm v@1 " + store + " --yes")
	if left := s.objects("v/*/*"); len(left) > 0 {
		t.Errorf("the removal left %v", left)
	}
}

func TestStoreErrorsNameTheirCause(t *testing.T) {
	s := start(t)
	s.snapshot("v@1", random(1, 1<<20))
	s.must(s.bucket.Put(t.Context(), "in/file", []byte("data")))
	closed, err := porttest.Reserve(t)
	s.must(err)
	for _, line := range []string{"archive create v@1 URL", "archive ls URL", "archive restore v@1 URL", "dataset import d@1 URL", "volume import w URL/file --create"} {
		good := strings.Replace(line, "URL", "s3://bucket/in", 1)
		s.refused(good, "unauthenticated", "rejected the credentials", "AWS_SECRET_ACCESS_KEY=wrong")
		s.refused(good, "unauthenticated", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY=")
		s.refused(strings.Replace(line, "URL", "s3://missing/in", 1), "not-found", "no bucket missing")
	}
	s.refused("archive ls "+store+" --endpoint http://"+closed, "unavailable", "check the endpoint")
	s.refused("archive verify v@1 "+store, "not-found", "strake archive ls")
	s.refused("volume import w s3://bucket/in --create", "invalid-argument", "strake dataset import")
	s.refused("dataset import d@1 s3://bucket/typo", "not-found", "no object")
	s.proxy.Inject(func(*http.Request) s3test.Fault { return s3test.Throttle })
	s.refused("archive create v@1 "+store+" --retry-for 1ms", "overloaded", "throttling")
	s.proxy.Inject(nil)

	s.run("archive create v@1 " + store)
	for _, path := range s.objects("v/data/*/*") {
		data, err := os.ReadFile(path)
		s.must(err)
		for _, damaged := range [][]byte{data[:len(data)-1], append(bytes.Clone(data[:len(data)-1]), ^data[len(data)-1]), data} {
			if s.must(os.WriteFile(path, damaged, 0o644)); !bytes.Equal(damaged, data) {
				s.refused("archive verify v@1 "+store, "corrupt", filepath.Base(path))
				s.refused("archive restore v@1 "+store+" --as copy", "corrupt", filepath.Base(path))
			}
		}
	}
	if out := s.run("volume ls"); strings.Count(out, "\n") != 2 {
		t.Errorf("the failures left volumes:\n%s", out)
	}
}

func TestKilledCommandsResume(t *testing.T) {
	s, data := start(t), random(1, 40<<20)
	s.snapshot("v@1", data)
	s.killAt("archive create v@1 "+store, http.MethodPut, ".manifest", 1)
	if out := s.run("archive ls " + store); !strings.Contains(out, "unfinished") {
		t.Errorf("got %s", out)
	}
	sent := s.proxy.Sent.Load()
	var archivers errgroup.Group
	for range 2 {
		archivers.Go(func() error {
			_, bad, err := s.try("archive create v@1 " + store)
			if err != nil {
				return errors.New(bad)
			}
			return nil
		})
	}
	s.must(archivers.Wait())
	if again, out := s.proxy.Sent.Load()-sent, s.run("archive ls "+store+" v"); again > 1<<20 || strings.Count(out, "v@1") != 1 || !strings.Contains(out, "complete") {
		t.Errorf("two more archivers sent %d bytes, and left:\n%s", again, out)
	}
	s.killAt("archive restore v@1 "+store+" --as copy", http.MethodGet, "/data/", 5)
	s.refused("volume show copy", "not-found", "copy")
	s.run("archive restore v@1 " + store + " --as copy") // it waits for the lease of the killed one
	s.wantOutput("volume export copy -", data)
}

func TestEvictAndStageWithOwnCredentials(t *testing.T) {
	s, dir, small := start(t), t.TempDir(), random(2, 5000)
	s.must(errors.Join(os.WriteFile(dir+"/large", random(1, 20<<20), 0o644), os.WriteFile(dir+"/small", small, 0o644)))
	s.run("dataset import d@v1 " + dir)
	if out := s.run("archive create d@v1 " + store + " --evict"); !strings.Contains(out, "is now empty") || !strings.Contains(s.run("tag ls d"), "evicted") {
		t.Errorf("got %s", out)
	}
	s.refused("dataset cat d@v1 small", "conflict", "strake stage d@v1")
	s.refused("archive rm d@v1 "+store+" --yes", "busy", "only copy")
	received := s.proxy.Received.Load()
	s.wantOutput("archive cat d@v1 "+store+" small", small)
	if n := s.proxy.Received.Load() - received; n > 1<<20 {
		t.Errorf("one small file took %d bytes", n)
	}
	s.run("stage d@v1 --wait")
	s.run("archive rm d@v1 " + store + " --yes")
	s.run("dataset verify d@v1")
}

func TestPoliciesRunInTheCellAcrossLeaders(t *testing.T) {
	s, data := newSite(t, localcell.Options{Chunkds: 3, Meta: 3}), random(1, 1<<20)
	s.snapshot("v@mine", data)
	s.run("tag create v@cold")
	s.refused("policy set v --every 1h --keep 1 --to "+store, "invalid-argument", "credentials file")
	s.run("policy set v --every 2s --keep 1 --keep-archives 2 --evict-after 1s --to " + store + " --s3-credentials " + s.credentials)
	s.eventually("tag ls v", contains("evicted"))
	leader, err := s.cell.Leader(t.Context())
	s.must(err)
	s.must(leader.Kill())
	before := s.run("archive ls " + store + " -o json")
	var newest string
	s.eventually("archive ls "+store, func(out string) bool {
		var names []string
		for line := range strings.Lines(out) {
			if fields := strings.Fields(line); strings.HasPrefix(line, "v@auto-") && fields[1] == "complete" {
				names = append(names, fields[0])
			}
		}
		return len(names) == 2 && !strings.Contains(before, names[0])
	})
	s.run("policy set v --yes --to " + store + " --s3-credentials " + s.credentials)

	var stagers sync.WaitGroup
	received := s.proxy.Received.Load()
	for range 3 {
		stagers.Go(func() {
			if _, bad, err := s.try("stage v@cold --wait", "AWS_SECRET_ACCESS_KEY="); err != nil {
				t.Error(bad)
			}
		})
	}
	stagers.Wait()
	if n := s.proxy.Received.Load() - received; n > 3<<19 {
		t.Errorf("staging 1 MiB downloaded %d bytes", n)
	}
	s.wantOutput("volume export v@cold -", data)
	for line := range strings.Lines(s.run("archive ls " + store)) {
		if fields := strings.Fields(line); fields[1] == "complete" {
			newest = fields[0]
		}
	}
	s.run("archive restore " + newest + " " + store + " --as copy")
	s.wantOutput("volume export copy -", data)

	seen := s.run("policy ls -o json") + s.run("events") + s.run("meta backup -")
	for _, p := range s.cell.Servers() {
		seen += p.Tail(1 << 20)
	}
	if strings.Contains(seen, s3test.SecretKey) || strings.Contains(seen, s3test.AccessKey) || !strings.Contains(seen, s.credentials) {
		t.Error("listings, logs or the backup have the keys, or lack the file's path")
	}
}
