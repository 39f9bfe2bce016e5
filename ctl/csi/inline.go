package csi

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/node/agent"
	"strake/proto/agent/agentclient"
)

const (
	// tenantSockets is the agent's --tenant-sockets.
	tenantSockets = "/run/strake-agent/tenants"
	// agentTimeout is how long a running agent may take to notice a tenant.
	agentTimeout = 10 * time.Second
)

// publishInline handles attributes that any author of a pod can set.
func (n *node) publishInline(ctx context.Context, target string, attributes map[string]string) error {
	var p parameters
	if err := p.read(attributes, inlineVolumeKeys); err != nil {
		return err
	}
	if p.agent {
		if p != (parameters{agent: true}) {
			return invalid("a volume for the agent takes no other attributes").WithHint("give the pod a second volume for the dataset")
		}
		return n.publishAgent(ctx, target, attributes[podNamespaceKey])
	}
	dataset, err := n.tenants.dataset(attributes[podNamespaceKey], p.dataset)
	if err != nil || n.isLive(target) {
		return err
	}
	if err := n.connect(ctx); err != nil {
		return err
	}
	// The mount gets the rights, classes and cache of the dataset's tenant, not those of the node.
	p.tenant = dataset.Tenant
	if _, err := os.Stat(tenantSockets); err == nil && agent.Listening(agentclient.NodeSocket) {
		if p.socket, err = agentSocket(ctx, p.tenant); err != nil {
			return err
		}
	}
	return n.mountDataset(ctx, dataset, target, p)
}

// publishAgent binds the directory of a tenant's socket, which outlasts restarts of the agent.
func (n *node) publishAgent(ctx context.Context, target, namespace string) error {
	tenant, err := n.tenants.forPods(namespace)
	if err != nil {
		return err
	}
	if layout.CheckName("tenant", tenant) != nil {
		return unknownNamespace()
	}
	socket, err := agentSocket(ctx, tenant)
	if err != nil {
		return err
	}
	return n.bind(filepath.Dir(socket), target, access{readOnly: true})
}

// agentSocket has the agent open a socket that is confined to a tenant.
func agentSocket(ctx context.Context, tenant string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	dir := filepath.Join(tenantSockets, tenant)
	socket := filepath.Join(dir, filepath.Base(agentclient.NodeSocket))
	err := os.Mkdir(dir, 0o755)
	if err == nil || errors.Is(err, fs.ErrExist) {
		err = os.Chmod(dir, 0o755) // whatever the umask
	}
	for ; cmp.Or(err, ctx.Err()) == nil; time.Sleep(pollInterval) {
		if agent.Listening(socket) {
			return socket, nil
		}
	}
	return "", errs.New(errs.Unavailable, "", "the node's agent has no socket for tenant %s: %v", tenant, cmp.Or(err, ctx.Err())).
		WithHint("check that the agent runs on this node, with --tenant-sockets " + tenantSockets)
}
