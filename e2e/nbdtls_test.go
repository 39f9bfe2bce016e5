package e2e

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"strake/client"
	"strake/e2e/inprocess"
	"strake/internal/identity"
	"strake/internal/identity/ca"
)

// issue writes credentials into a directory, under strake's file names and libnbd's.
func issue(t *testing.T, authority *ca.Authority, role identity.Role, tenants ...string) string {
	t.Helper()
	dir := t.TempDir()
	files, err := authority.Issue(ca.Request{Identity: identity.Identity{Role: role, Name: "x", Tenants: tenants}, Hosts: []string{"127.0.0.1"}})
	if err == nil {
		err = files.Write(dir)
	}
	for link, to := range map[string]string{"ca-cert.pem": identity.CAFile, "client-cert.pem": identity.CertFile, "client-key.pem": identity.KeyFile} {
		if err == nil {
			err = os.Symlink(to, filepath.Join(dir, link))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// serveNBDOverTLS exports the volumes a/v and b/v of a new cell, and returns the URI of the first.
func serveNBDOverTLS(t *testing.T) (*inprocess.Cell, string) {
	program, c := binary(t), inprocess.Start(t, inprocess.Options{TLS: true, Chunkds: 3, Direct: true})
	for _, tenant := range []string{"a", "b"} {
		if _, err := c.Dial().CreateTenant(t.Context(), tenant, client.TenantChange{}); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Dial().CreateVolume(t.Context(), tenant+"/v", client.VolumeOptions{Size: 8 << 20, K: 2, M: 1}); err != nil {
			t.Fatal(err)
		}
	}
	server := exec.Command(program, "nbd", "serve", "a/v", "b/v", "-o", "json", "--listen", "127.0.0.1:0",
		"--cell", c.Address, "--credentials", issue(t, c.CA, identity.Node, identity.AllTenants))
	server.Stderr = t.Output()
	out, err := server.StdoutPipe()
	if err == nil {
		err = server.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		server.Process.Signal(syscall.SIGTERM)
		server.Wait()
	})
	var ready struct{ Exports []struct{ URI string } }
	if err := json.NewDecoder(out).Decode(&ready); err != nil {
		t.Fatal(err)
	}
	return c, ready.Exports[0].URI
}

func TestNBDOverTLSGivesEachTenantItsOwnExports(t *testing.T) {
	needTools(t, "nbdinfo", "nbdcopy")
	c, uri := serveNBDOverTLS(t)
	authority := c.CA
	as := func(dir string) string { return uri + "?tls-certificates=" + dir }
	a := as(issue(t, authority, identity.Client, "a"))

	image, content := filepath.Join(t.TempDir(), "image"), make([]byte, 8<<20)
	rand.Read(content[:3<<20])
	if err := os.WriteFile(image, content, 0o600); err != nil {
		t.Fatal(err)
	}
	tool(t, "nbdcopy", "--flush", image, a)
	if list := tool(t, "nbdinfo", "--list", a); !strings.Contains(list, "with TLS") || !strings.Contains(list, `"a/v"`) || strings.Contains(list, "b/v") {
		t.Errorf("tenant a's list of exports:\n%s", list)
	}
	entries, err := c.Dial().Audit(t.Context(), client.AuditQuery{Tenant: "a"})
	if text := fmt.Sprint(entries); err != nil || !strings.Contains(text, "OpenForWriting") || !strings.Contains(text, "user=client/x") {
		t.Errorf("the audit log lacks the gateway's client: %v, %v", entries, err)
	}
	access, err := c.Dial().Access(t.Context())
	if err != nil || !strings.Contains(fmt.Sprint(access), "client/x") {
		t.Errorf("the list of access lacks the gateway's client: %v, %v", access, err)
	}

	other, err := ca.New("test")
	if err != nil {
		t.Fatal(err)
	}
	foreign := issue(t, other, identity.Client, "a")
	if err := (identity.Files{CA: authority.Bundle()}).Write(foreign); err != nil {
		t.Fatal(err)
	}
	for who, attempt := range map[string]struct{ uri, message string }{
		"another tenant":       {as(issue(t, authority, identity.Client, "b")), "no export named"},
		"a role without data":  {as(issue(t, authority, identity.Monitor)), "no export named"},
		"another CA's client":  {as(foreign), "nbdinfo:"},
		"a client without TLS": {strings.Replace(uri, "nbds:", "nbd:", 1), "TLS"},
	} {
		if out, err := exec.Command("nbdinfo", "--size", attempt.uri).CombinedOutput(); err == nil || !strings.Contains(string(out), attempt.message) {
			t.Errorf("%s: got %v: %s; want a failure with %q", who, err, out, attempt.message)
		}
	}
	if !bytes.Equal([]byte(tool(t, "nbdcopy", a, "-")), content) {
		t.Error("the volume does not read back as written")
	}
}
