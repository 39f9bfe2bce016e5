package s3gateway

import (
	"bytes"
	"flag"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"strake/ctl/bench/localcell"
	"strake/e2e/archive/s3test"
	"strake/e2e/testcell"
	"strake/internal/porttest"
	"strake/internal/skiptest"
)

var strake = flag.String("strake", "", "the strake command")

const (
	gatewayUser = 61001 // the user and group ID of all gateways
	bucket      = "bucket"
	partSize    = 5 << 20 // the smallest that S3 allows
)

// site is a cell, and the machines that serve it over S3.
type site struct {
	*testing.T
	cell *localcell.Cluster
	home string // of the gateways' user; it holds versitygw and the secret
}

func newSite(t *testing.T) *site {
	if *strake == "" {
		skiptest.RunBy(t, "test-s3")
	}
	if _, err := os.Stat("/dev/fuse"); err != nil || os.Geteuid() != 0 {
		skiptest.Missing(t, "mounting needs root and /dev/fuse")
	}
	s := &site{T: t, cell: testcell.New(t, localcell.Options{Binary: *strake, Chunkds: 4}), home: t.TempDir()}
	s.must(os.Chmod(filepath.Dir(s.home), 0o755)) // The gateways' user must reach the test's directories.
	binary, err := s3test.Binary()
	s.must(err)
	s.must(os.WriteFile(filepath.Join(s.home, "versitygw"), s.readFile(binary), 0o755))
	s.must(os.WriteFile(filepath.Join(s.home, "s3-secret"), []byte(s3test.SecretKey), 0o644))
	return s
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) readFile(path string) []byte {
	s.Helper()
	data, err := os.ReadFile(path)
	s.must(err)
	return data
}

// await waits for a condition. Only the timeout of `go test` limits the wait.
func await(done func() bool) {
	for tick := time.Tick(20 * time.Millisecond); !done(); {
		<-tick
	}
}

// guide returns a shell block of the guide, which it counts from 0 after a heading.
func (s *site) guide(heading string, n int) string {
	s.Helper()
	_, section, _ := strings.Cut(string(s.readFile("../../docs/guides/s3.md")), "## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1)
	if n >= len(blocks) {
		s.Fatalf("the guide has %d blocks of commands under %q, and the test needs %d", len(blocks), heading, n+1)
	}
	return blocks[n][1]
}

// machine is a directory that stands in for the /mnt of one machine.
type machine struct {
	*site
	mnt string
}

func (s *site) newMachine() machine { return machine{s, s.TempDir()} }

// shell runs a script as root, and returns its output.
func (m machine) shell(script string) string {
	m.Helper()
	script = `strake() { "$0" "$@"; }` + "\n" + strings.ReplaceAll(script, "/mnt/", m.mnt+"/")
	cmd := exec.CommandContext(m.Context(), "bash", "-euc", script, *strake)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "STRAKE_CELL=" + m.cell.Cell, "XDG_CACHE_HOME=" + m.TempDir()}
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		m.Fatalf("%s\n%v: %s%s", script, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// mount runs a script that mounts a directory below /mnt, and unmounts that when the test ends.
func (m machine) mount(script, dir string) {
	m.Helper()
	m.shell(script)
	m.Cleanup(func() { m.must(exec.Command("umount", "--lazy", filepath.Join(m.mnt, dir)).Run()) })
	m.shell("mountpoint /mnt/" + dir)
}

// gateway is a running versitygw, with a client that does not retry.
type gateway struct {
	machine
	minio.Core
	process *localcell.Process
}

// serve runs a script that ends with versitygw, as the gateways' user.
func (m machine) serve(script string) *gateway {
	m.Helper()
	address, err := porttest.Reserve(m)
	m.must(err)
	script = regexp.MustCompile(`--port \S+`).ReplaceAllString(script, "--port "+address)
	script = strings.NewReplacer("/mnt/", m.mnt+"/", "versitygw ", "exec ~/versitygw ").Replace(script)
	if !strings.Contains(script, address) {
		m.Fatalf("this gateway would not listen on loopback:\n%s", script)
	}
	id := strconv.Itoa(gatewayUser)
	process, err := m.cell.Spawn("gateway-"+address, localcell.Program{Binary: "setpriv", Args: []string{
		"--reuid", id, "--regid", id, "--clear-groups", "--pdeathsig", "keep",
		"env", "--ignore-environment", "PATH=/usr/bin:/bin", "HOME=" + m.home, "bash", "-euc", script}})
	m.must(err)
	m.Cleanup(func() { m.must(process.Kill()) })
	await(func() bool {
		if !process.Running() {
			m.Fatalf("the gateway has exited:\n%s", process.Tail(20))
		}
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
	client, err := minio.NewCore(address, &minio.Options{Creds: credentials.NewStaticV4("admin", s3test.SecretKey, ""),
		Region: "us-east-1", MaxRetries: 1, Transport: &http.Transport{}}) // The default transport has timeouts and a proxy.
	m.must(err)
	return &gateway{m, *client, process}
}

// twoGateways serves a new file system from two machines, and creates the bucket.
func twoGateways(t *testing.T) (a, b *gateway) {
	const heading = "Serve a file system"
	s := newSite(t)
	s.newMachine().shell(s.guide(heading, 0))
	start := func() *gateway {
		m := s.newMachine()
		m.mount(s.guide(heading, 1), "objects")
		return m.serve(s.guide(heading, 2))
	}
	a, b = start(), start()
	s.must(a.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{}))
	return a, b
}

// in returns the gateway for use in a subtest.
func (g gateway) in(t *testing.T) *gateway {
	g.site = &site{t, g.cell, g.home}
	return &g
}

// path returns the file of a key.
func (g *gateway) path(key string) string { return filepath.Join(g.mnt, "objects", bucket, key) }

func (g *gateway) put(key string, data []byte, o minio.PutObjectOptions) error {
	_, err := g.Client.PutObject(g.Context(), bucket, key, bytes.NewReader(data), int64(len(data)), o)
	return err
}

func (g *gateway) stat(key string) minio.ObjectInfo {
	g.Helper()
	info, err := g.StatObject(g.Context(), bucket, key, minio.StatObjectOptions{})
	g.must(err)
	return info
}

func (g *gateway) get(bucket, key string, o minio.GetObjectOptions) ([]byte, error) {
	body, _, _, err := g.GetObject(g.Context(), bucket, key, o)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(body)
}

func (g *gateway) wantObject(key string, want []byte) {
	g.Helper()
	got, err := g.get(bucket, key, minio.GetObjectOptions{})
	if err != nil || !bytes.Equal(got, want) {
		g.Fatalf("get %s: got %d bytes, %.20q, and %v, want %d bytes, %.20q", key, len(got), got, err, len(want), want)
	}
}

// keys lists the keys that begin with a prefix, in the gateway's order.
func (g *gateway) keys(bucket, prefix string) (keys []string) {
	g.Helper()
	for o := range g.Client.ListObjects(g.Context(), bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		g.must(o.Err)
		keys = append(keys, o.Key)
	}
	return keys
}

func (s *site) wantCode(what string, err error, code string) {
	s.Helper()
	if got := minio.ToErrorResponse(err); got.Code != code {
		s.Errorf("%s: got %q with status %d (%v), want %s", what, got.Code, got.StatusCode, err, code)
	}
}

func random(seed byte, n int) []byte {
	p := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(p) // It never fails.
	return p
}
