package archive

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"strake/client/s3"
	"strake/ctl/bench/localcell"
	"strake/e2e/archive/s3test"
	"strake/e2e/testcell"
)

var (
	wanted = flag.Bool("archive", false, "run the tests, which build versitygw")
	strake = flag.String("strake", "", "the command; default: build it")
)

const (
	store    = "s3://" + s3test.Bucket + "/cell"
	patience = 2 * time.Minute
)

func TestMain(m *testing.M) {
	if flag.Parse(); !*wanted {
		fmt.Println("SKIPPED: run them with make test-archive")
		return
	}
	dir, err := os.MkdirTemp("", "strake-archive-")
	if err == nil && *strake == "" {
		*strake, err = testcell.Build(context.Background(), dir)
	}
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	m.Run()
}

// site is a cell, and an S3 server behind a proxy.
type site struct {
	testing.TB
	cell        *localcell.Cluster
	server      *s3test.Server
	proxy       *s3test.Proxy
	endpoint    string     // that commands use
	bucket      *s3.Bucket // without the proxy
	credentials string     // a file, with the proxy's endpoint
}

func newSite(t testing.TB, o localcell.Options) *site {
	o.Binary = *strake
	s := &site{TB: t, server: s3test.Start(t), cell: testcell.New(t, o), credentials: filepath.Join(t.TempDir(), "credentials")}
	s.proxy = s3test.NewProxy(t, s.server)
	s.endpoint = s.proxy.Endpoint
	s.must(os.WriteFile(s.credentials, s3test.CredentialsFile(s.endpoint), 0o600))
	var err error
	s.bucket, err = s3.Open(s3test.Bucket, s3.Config{CredentialsFile: s.credentials, Endpoint: s.server.Endpoint})
	s.must(err)
	return s
}

func start(t *testing.T) *site { return newSite(t, localcell.Options{Chunkds: 3}) }

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// command has an environment of its own, with an explicit endpoint.
func (s *site) command(line string, env ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.Context(), *strake, strings.Fields(line)...)
	cmd.Env = append([]string{"STRAKE_CELL=" + s.cell.Cell, "AWS_ENDPOINT_URL=" + s.endpoint,
		"AWS_ACCESS_KEY_ID=" + s3test.AccessKey, "AWS_SECRET_ACCESS_KEY=" + s3test.SecretKey}, env...)
	return cmd
}

func (s *site) try(line string, env ...string) (stdout, stderr string, err error) {
	var out, bad strings.Builder
	cmd := s.command(line, env...)
	cmd.Stdout, cmd.Stderr = &out, &bad
	err = cmd.Run()
	return out.String(), bad.String(), err
}

func (s *site) run(line string, env ...string) string {
	s.Helper()
	out, bad, err := s.try(line, env...)
	if err != nil {
		s.Fatalf("strake %s: %v: %s", line, err, bad)
	}
	return out
}

// refused runs a command that must fail with an error of a kind, and returns its hint.
func (s *site) refused(line, kind, text string, env ...string) string {
	s.Helper()
	_, bad, err := s.try(line+" -o json", env...)
	var report struct {
		Error struct{ Kind, Message, Hint string }
	}
	_ = json.Unmarshal([]byte(bad[max(strings.LastIndex(bad, `{"error"`), 0):]), &report) // the kind then differs
	if e := report.Error; err == nil || e.Kind != kind || !strings.Contains(e.Message+e.Hint, text) || strings.Contains(bad, s3test.SecretKey) {
		s.Fatalf("strake %s: got %v: %s, want %s with %q", line, err, bad, kind, text)
	}
	return report.Error.Hint
}

// eventually runs a command until it succeeds and its output passes.
func (s *site) eventually(line string, ok func(out string) bool) string {
	s.Helper()
	for begun := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		out, bad, err := s.try(line)
		if err == nil && ok(out) {
			return out
		} else if time.Since(begun) > patience {
			s.Fatalf("strake %s: %v: %s%s", line, err, out, bad)
		}
	}
}

func contains(text string) func(string) bool {
	return func(out string) bool { return strings.Contains(out, text) }
}

func random(seed byte, n int) []byte {
	p := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(p) // never fails
	return p
}

// snapshot creates a volume with data, and its snapshot.
func (s *site) snapshot(name string, data []byte) {
	s.Helper()
	path := filepath.Join(s.TempDir(), "data")
	s.must(os.WriteFile(path, data, 0o644))
	volume, _, _ := strings.Cut(name, "@")
	s.run("volume import --create " + volume + " " + path)
	s.run("snapshot create " + name)
}

func (s *site) wantOutput(line string, want []byte) {
	s.Helper()
	if got := s.run(line); got != string(want) {
		s.Fatalf("strake %s: got %d bytes that differ from the %d wanted", line, len(got), len(want))
	}
}
