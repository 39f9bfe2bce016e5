package daemoncmd

import (
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"strake/internal/errs"
	"strake/internal/task"
)

// startAPIServer serves the node n1, which has a zone and a rack, and n2, which has no labels. It returns
// the settings of a pod on n1.
func startAPIServer(t *testing.T) (*httptest.Server, kubernetesNode) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Authorization") != "Bearer secret":
			http.Error(w, `{"message": "nodes is forbidden"}`, http.StatusForbidden)
		case r.URL.Path == "/api/v1/nodes/n1":
			fmt.Fprint(w, `{"metadata": {"labels": {"z": "east", "r": "r7"}}}`)
		case r.URL.Path == "/api/v1/nodes/n2":
			fmt.Fprint(w, `{"metadata": {}}`)
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(server.Close)
	host, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	t.Setenv("KUBERNETES_SERVICE_HOST", host)
	t.Setenv("KUBERNETES_SERVICE_PORT", port)
	dir := t.TempDir()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if err := errors.Join(os.WriteFile(filepath.Join(dir, "ca.crt"), ca, 0o600), os.WriteFile(filepath.Join(dir, "token"), []byte("secret\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	return server, kubernetesNode{name: "n1", zoneLabel: "z", rackLabel: "r", accountDir: dir, retry: task.Backoff{Tries: 1}}
}

var noLog = slog.New(slog.DiscardHandler)

func TestANodesLabelsReplaceOnlyThePlaceholders(t *testing.T) {
	_, pod := startAPIServer(t)
	for _, test := range []struct{ node, rackLabel, domain, want string }{
		{"n1", "r", "zone/rack/n1", "east/r7/n1"},
		{"n1", "", "zone/rack/n1", "east/rack/n1"},
		{"n1", "r", "hall/rack/n1", "hall/r7/n1"},
		{"n1", "r", "zone/rack", "east/rack"},
		{"n2", "r", "zone/rack/n2", "zone/rack/n2"},
		{"unknown", "r", "hall/row/n3", "hall/row/n3"},
	} {
		pod.name, pod.rackLabel = test.node, test.rackLabel
		if got, err := pod.domain(t.Context(), test.domain, noLog); got != test.want || err != nil {
			t.Errorf("%+v: got %q, %v", test, got, err)
		}
	}
}

func TestARestartKeepsTheDomainWithoutTheAPIServer(t *testing.T) {
	server, pod := startAPIServer(t)
	pod.domainFile = filepath.Join(t.TempDir(), "domain")
	for range 2 {
		if got, err := pod.domain(t.Context(), "zone/rack/n1", noLog); got != "east/r7/n1" || err != nil {
			t.Errorf("got %q, %v", got, err)
		}
		server.Close()
	}
}

func TestAServerThatCannotReadItsNodeSaysWhy(t *testing.T) {
	for file, want := range map[string]string{"token": "nodes is forbidden", "ca.crt": "certificate"} {
		_, pod := startAPIServer(t)
		if err := os.WriteFile(filepath.Join(pod.accountDir, file), []byte("wrong"), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := pod.domain(t.Context(), "zone/rack/n1", noLog)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(errs.HintOf(err), "ClusterRole") {
			t.Errorf("with a wrong %s: got %v, want an error with %q", file, err, want)
		}
	}
}
