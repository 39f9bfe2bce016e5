package s3test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"strake/internal/porttest"
)

// The server's only account, and its bucket.
const (
	AccessKey = "test-access-key"
	SecretKey = "test-secret-key"
	Bucket    = "bucket"
)

const startTimeout = 2 * time.Minute

// Binary builds versitygw, which takes minutes the first time, and returns its path.
var Binary = sync.OnceValues(func() (string, error) {
	root, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		return "", fmt.Errorf("find the module: %w", err)
	}
	var stderr bytes.Buffer
	cmd := exec.Command("go", "-C", filepath.Join(strings.TrimSpace(string(root)), "e2e", "archive", "versitygw"), "tool", "-n", "versitygw")
	cmd.Env, cmd.Stderr = append(os.Environ(), "CGO_ENABLED=0"), &stderr
	path, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("build versitygw: %w: %s", err, &stderr)
	}
	return strings.TrimSpace(string(path)), nil
})

// Server is a running versitygw.
type Server struct {
	Endpoint string
	Dir      string // the bucket: each object is a file below it
}

// T is the part of testing.TB that Start needs, so that an example can call it too.
type T interface {
	porttest.T
	Helper()
	Fatal(args ...any)
	Fatalf(format string, args ...any)
	TempDir() string
}

// Start starts a server that ends with the test.
func Start(t T) *Server {
	t.Helper()
	binary, err := Binary()
	if err != nil {
		t.Fatal(err)
	}
	address, err := porttest.Reserve(t)
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{Endpoint: "http://" + address, Dir: filepath.Join(t.TempDir(), Bucket)}
	if err := os.Mkdir(s.Dir, 0o755); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	cmd := exec.CommandContext(ctx, binary, "--quiet", "--keep-alive", "--port", address, "posix", filepath.Dir(s.Dir))
	cmd.Env, cmd.Stderr = []string{"ROOT_ACCESS_KEY=" + AccessKey, "ROOT_SECRET_KEY=" + SecretKey}, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	t.Cleanup(func() { stop(); _ = cmd.Wait() }) // it is killed
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for begun := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
			return s
		} else if time.Since(begun) > startTimeout {
			t.Fatalf("versitygw does not listen: %v", err)
		}
	}
}

// CredentialsFile returns the text of a credentials file for an endpoint.
func CredentialsFile(endpoint string) []byte {
	return fmt.Appendf(nil, "[default]\naws_access_key_id = %s\naws_secret_access_key = %s\nendpoint_url = %s\n", AccessKey, SecretKey, endpoint)
}
