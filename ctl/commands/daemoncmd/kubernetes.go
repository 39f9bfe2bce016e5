package daemoncmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/task"
)

const (
	// serviceAccountDir is where Kubernetes mounts a pod's token and the CA of its API server.
	serviceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"
	// apiTimeout bounds one request to the API server, and maxNodeBytes its reply.
	apiTimeout   = 10 * time.Second
	maxNodeBytes = 4 << 20
)

// apiRetry covers the time for which a new pod may have no network, or no rights yet. After that, kubelet
// restarts the container.
var apiRetry = task.Backoff{First: 500 * time.Millisecond, Tries: 5}

// kubernetesNode completes a chunk server's failure domain with the labels of its node. It asks the API server, because
// the downward API has no node labels before Kubernetes 1.35, and no rack after it.
type kubernetesNode struct {
	name, zoneLabel, rackLabel string
	domainFile                 string

	// Tests set these.
	accountDir string
	retry      task.Backoff
}

func (n *kubernetesNode) add(f *pflag.FlagSet) {
	f.StringVar(&n.name, "kubernetes-node", "", "Kubernetes node whose labels --zone-label and --rack-label name")
	f.StringVar(&n.zoneLabel, "zone-label", "", "node label whose value replaces the word zone in a --domain of zone/RACK/HOST")
	f.StringVar(&n.rackLabel, "rack-label", "", "node label whose value replaces the word rack in a --domain of ZONE/rack/HOST")
	f.StringVar(&n.domainFile, "domain-file", "", "file that keeps the domain from the labels, so that a restart needs no Kubernetes API server")
}

// check validates the flags.
func (n *kubernetesNode) check() error {
	if (n.zoneLabel != "" || n.rackLabel != "") && n.name == "" {
		return cli.Usagef("--zone-label and --rack-label need --kubernetes-node")
	}
	return nil
}

// domain replaces the placeholders in a domain of the form zone/rack/HOST. Any other name was chosen by the user, and
// stays. So does a placeholder whose label the node lacks. If the labels cannot be read, domain fails, because a
// server that started in the wrong domain would make the cell move data.
func (n *kubernetesNode) domain(ctx context.Context, domain string, log *slog.Logger) (string, error) {
	parts := strings.Split(domain, "/")
	labelOf := map[int]string{} // by the index of the part
	for i, level := range []struct{ placeholder, label string }{{"zone", n.zoneLabel}, {"rack", n.rackLabel}} {
		if level.label != "" && i < len(parts)-1 && parts[i] == level.placeholder {
			labelOf[i] = level.label
		}
	}
	if err := n.check(); err != nil || len(labelOf) == 0 {
		return domain, err
	}
	if saved, _ := os.ReadFile(n.domainFile); len(saved) > 0 { // Without the file, the API server is asked.
		return string(saved), nil
	}
	labels, err := n.labels(ctx)
	if err != nil {
		return "", errs.As(err, errs.Unavailable, "read the labels of the Kubernetes node %s", n.name).(*errs.Error).
			WithHint("let the pod reach the API server, and bind its service account to the ClusterRole strake-chunkd; or clear --zone-label and --rack-label")
	}
	for i, label := range labelOf {
		if labels[label] == "" {
			log.Warn("the node lacks a label, so it shares a failure domain with all others that do", "node", n.name, "label", label)
		}
		parts[i] = cmp.Or(labels[label], parts[i])
	}
	domain = strings.Join(parts, "/")
	if n.domainFile != "" {
		err = errs.Wrap(os.WriteFile(n.domainFile, []byte(domain), 0o644), "save the failure domain")
	}
	return domain, err
}

// labels reads the node's labels with the pod's service account.
func (n *kubernetesNode) labels(ctx context.Context) (labels map[string]string, _ error) {
	host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return nil, errs.New(errs.Unavailable, "", "KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set, so this is not a pod")
	}
	dir := cmp.Or(n.accountDir, serviceAccountDir)
	token, err := os.ReadFile(filepath.Join(dir, "token"))
	if err != nil {
		return nil, err
	}
	ca, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca) // Without a certificate, the handshake fails.
	client := &http.Client{Timeout: apiTimeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+net.JoinHostPort(host, port)+"/api/v1/nodes/"+url.PathEscape(n.name), nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	request.Header.Set("Accept", "application/json")
	err = cmp.Or(n.retry, apiRetry).Retry(ctx, task.Real, func() (retry bool, err error) {
		labels, err = getLabels(client, request)
		return err != nil, err
	})
	return labels, err
}

// getLabels requests an object, and returns its labels.
func getLabels(client *http.Client, request *http.Request) (map[string]string, error) {
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	var object struct {
		Metadata struct{ Labels map[string]string }
		Message  string // of a failure
	}
	err = json.NewDecoder(io.LimitReader(response.Body, maxNodeBytes)).Decode(&object)
	if response.StatusCode != http.StatusOK {
		return nil, errs.New(errs.Unavailable, "", "the API server answered %s: %s", response.Status, cmp.Or(object.Message, "no reason was given"))
	}
	return object.Metadata.Labels, err
}
