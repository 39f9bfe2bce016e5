package ctl

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"strake/client"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/network"
	"strake/internal/vfs/memfs"
	"strake/meta"
	"strake/node/agent"
)

// This test runs on real time, because the agent listens on a real socket.
func TestAUserWithoutCredentialsLogsInAtTheAgent(t *testing.T) {
	c := &secureCell{t: t, dir: t.TempDir()}
	address := freeAddress(t)
	if _, bad, code := run("ca", "init", "--name", "m", "--credentials", filepath.Join(c.dir, "m"), "--cell", address); code != 0 {
		t.Fatal(bad)
	}
	own := c.credentials("m", identity.Meta)
	server, err := meta.Start(t.Context(), meta.Config{Listen: address, FS: memfs.New(memfs.Options{}), Policy: network.Policy{Credentials: own}})
	must(t, err)
	t.Cleanup(func() { must(t, server.Close()) })
	authority, err := ca.Load(own.Dir())
	must(t, err)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("STRAKE_CONFIG", writeConfig(t, ""))
	t.Setenv(identity.Variable, "")

	t.Setenv("STRAKE_CELL", "")
	t.Setenv("STRAKE_AGENT", startAgentAs(t, authority, identity.Node, address))
	cfg, err := client.LoadConfig(t.Context())
	if err != nil || cfg.Addresses != address {
		t.Fatalf("got the cell %s and %v, want the agent's cell %s", cfg.Addresses, err, address)
	}
	cell, err := client.Dial(t.Context(), cfg)
	must(t, err)
	if cell.Tenant() != "vision" {
		t.Errorf("the library acts for the tenant %q, want vision", cell.Tenant())
	}
	must(t, cell.Close())
	t.Setenv("STRAKE_CELL", address)
	if _, bad, code := run("volume", "ls"); code != 0 {
		t.Errorf("the command exits with %d: %s", code, bad)
	}

	t.Setenv("STRAKE_AGENT", startAgentAs(t, authority, identity.Client, address))
	cfg, err = client.LoadConfig(t.Context())
	must(t, err)
	if _, err := client.Dial(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "only with a node's credentials") {
		t.Errorf("got %v, want the reason why the agent gave no certificate", err)
	}
}

// startAgentAs starts an agent for the tenant vision once the cell answers, and returns its socket.
func startAgentAs(t *testing.T, authority *ca.Authority, role identity.Role, address string) string {
	files, err := authority.Issue(ca.Request{Identity: identity.Identity{Role: role, Name: "gpu", Tenants: []string{"vision"}}})
	must(t, err)
	own, err := identity.New(files)
	must(t, err)
	dir, err := os.MkdirTemp("", "agent") // The path of t.TempDir can be too long for a socket.
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	cfg := agent.Config{Socket: filepath.Join(dir, "socket"),
		Client: client.Config{Addresses: address, Credentials: &client.Credentials{Files: own}, Logger: slog.New(slog.DiscardHandler)}}
	server, err := agent.Start(t.Context(), cfg)
	for tries := 1; tries < 20 && client.KindOf(err).Retryable(); tries++ { // Each try waits for a leader.
		server, err = agent.Start(t.Context(), cfg)
	}
	must(t, err)
	t.Cleanup(func() { must(t, server.Close()) })
	return cfg.Socket
}
