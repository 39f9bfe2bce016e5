package console

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"strake/client"
	"strake/internal/identity"
	"strake/internal/skiptest"
)

func TestAConsoleWithCredentialsAdmitsNoOtherLocalUser(t *testing.T) {
	cfg := Config{Cell: client.Config{Credentials: &client.Credentials{Files: &identity.Credentials{}}}}
	server := httptest.NewServer(guard((&fixed{}).site(t), cfg))
	defer server.Close()
	reply, err := server.Client().Get(server.URL)
	if err != nil || reply.StatusCode != http.StatusOK {
		t.Fatalf("its own user gets %v, %v", reply, err)
	}
	reply.Body.Close()

	if os.Geteuid() != 0 {
		skiptest.Missing(t, "another user's request needs root")
	}
	script := `exec 3<>/dev/tcp/$0; printf 'GET / HTTP/1.0\r\nHost: localhost\r\n\r\n' >&3; cat <&3`
	other := exec.Command("bash", "-c", script, strings.Replace(server.Listener.Addr().String(), ":", "/", 1))
	other.Dir, other.SysProcAttr = "/", &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 60123, Gid: 60123}}
	if out, err := other.CombinedOutput(); err != nil || !strings.Contains(string(out), "403 Forbidden") {
		t.Errorf("another user gets %.200s, %v", out, err)
	}
}
