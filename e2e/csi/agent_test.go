package csi

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"

	"google.golang.org/grpc/codes"

	"strake/client"
	"strake/internal/discovery"
	"strake/internal/discovery/etcdtest"
)

func TestAPodReachesTheAgentOnlyAsItsTenant(t *testing.T) {
	needDevices(t)
	w := newWorld(t, true)
	n := w.newNode("a")
	w.importDataset("vision/images@v1")
	w.importDataset("speech/words@v1")
	v := inline("vision", "agent", "true")
	wantCode(t, n.publish(v, n.target(v), false), codes.Unavailable, "--tenant-sockets")
	n.startAgent()
	wantCode(t, n.publish(inline("", "agent", "true"), n.target(v), false), codes.PermissionDenied, "namespace")
	check(t, errors.Join(n.publish(v, n.target(v), false), n.publish(v, n.target(v), false)))
	inPod := func(args ...string) (string, error) { // as root
		return n.run(append([]string{"unshare", "--mount", "sh", "-c", `mount --bind "$0" /run/strake-agent && STRAKE_AGENT=/run/strake-agent/agent.sock exec "$@"`,
			n.target(v), n.strake}, args...)...)
	}
	_, err := inPod("prefetch", "images@v1")
	check(t, err)
	if out, err := inPod("prefetch", "speech/words@v1", "-o", "json"); err == nil || !strings.Contains(out, "not-found") {
		t.Errorf("another tenant's dataset: %s", out)
	}
	if out, err := inPod("volume", "ls"); err != nil || !strings.Contains(out, "images") || strings.Contains(out, "words") {
		t.Errorf("the pod lists %s (%v)", out, err)
	}
	dir := t.TempDir()
	check(t, os.WriteFile(dir+"/sample", []byte(strings.Repeat("x", 10*mib)), 0o644))
	w.command("dataset", "import", "vision/large@v1", dir, "--credentials", w.credentials("admin"))
	if out, err := inPod("prefetch", "large@v1", "--pin", "-o", "json"); err == nil || !strings.Contains(out, "no-space") {
		t.Errorf("pinning most of the cache: %s", out)
	}
	if err := os.Remove(n.path(n.target(v), "agent.sock")); !errors.Is(err, syscall.EROFS) {
		t.Errorf("removing the socket: %v", err)
	}
	check(t, n.agent.Kill())
	w.await("the agent is gone", func() bool { return !listening(n.path(n.target(v), "agent.sock")) })
	check(t, n.agent.Restart())
	w.await("the pod reaches the new agent", func() bool { _, err := inPod("prefetch", "images@v1"); return err == nil })
	check(t, n.unpublish(v, n.target(v)))

	_, err = w.cell.SetTenant(t.Context(), "vision", client.TenantChange{Classes: &[]string{"training"}})
	check(t, err)
	v = inline("vision", "dataset", "images@v1", "class", "inference")
	wantCode(t, n.publish(v, n.target(v), true), codes.PermissionDenied, "class")
}

func TestAPodsCommandsDoNotNeedTheAgentsEtcd(t *testing.T) {
	needDevices(t)
	w := newWorld(t, true)
	n := w.newNode("a")
	w.importDataset("vision/images@v1")
	secrets := t.TempDir()
	cert, key, err := etcdtest.Certificate(secrets)
	check(t, err)
	url := etcdtest.Start(t, "https", "--cert-file", cert, "--key-file", key).URL("prod") + "?ca=" + cert
	at, err := discovery.Parse(url)
	check(t, err)
	listed, err := discovery.Register(at, w.cluster.Cell, slog.New(slog.DiscardHandler))
	check(t, err)
	defer listed.Close()
	n.container("agent", "agent", "serve", "--tenant-sockets", "/run/strake-agent/tenants", "--cell", url)
	v := inline("vision", "agent", "true")
	w.await("the agent serves the tenant", func() bool { return n.publish(v, n.target(v), false) == nil })
	out := n.must("unshare", "--mount", "sh", "-c", `mount -t tmpfs hidden "$0" && STRAKE_AGENT="$1/agent.sock" "$2" volume ls`, secrets, n.target(v), n.strake)
	if !strings.Contains(out, "images") {
		t.Errorf("the pod lists %s", out)
	}
}
