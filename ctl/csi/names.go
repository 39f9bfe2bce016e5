package csi

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
)

// The driver's own snapshots start with ownPrefix. They are not listed, and keep no volume alive.
const (
	ownPrefix = "csi."
	// readersSnapshot is what the nodes of a read-only volume attach.
	readersSnapshot = ownPrefix + "readers"
	// clonePrefix starts a snapshot that exists while a volume is being cloned.
	clonePrefix = ownPrefix + "clone-"
)

// id identifies a CSI volume or snapshot.
type id struct{ layout.VolumeName }

// parseID reports an ID that is not a name as NotFound: to the caller, IDs are opaque.
func parseID(text string) (id, error) {
	if err := required("ID", text); err != nil {
		return id{}, err
	}
	n, err := layout.ParseVolumeName(text)
	return id{n}, errs.As(err, errs.NotFound, "look up %q", text)
}

// volume returns the name without its snapshot.
func (v id) volume() string { return v.at("").String() }

// at returns the ID of a snapshot of the same volume.
func (v id) at(snapshot string) id {
	v.Snapshot = snapshot
	return v
}

// forReaders returns the snapshot that readers of v attach.
func (v id) forReaders() id {
	if v.Snapshot != "" {
		return v
	}
	return v.at(readersSnapshot)
}

// validName maps the name in a request to a volume or snapshot name. A valid name stays as
// it is. Any other keeps a readable prefix and gets a hash, so that different names stay different.
func validName(name string) string {
	if layout.CheckName("", name) == nil && !strings.HasPrefix(name, ownPrefix) {
		return name
	}
	readable := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
			return r
		}
		return '-'
	}, strings.ToLower(name))
	sum := hashOf(name)
	return strings.TrimLeft(readable[:min(len(readable), layout.MaxName-len(sum)-1)]+"-"+sum, "-")
}

func hashOf(s string) string {
	sum := sha256.Sum256([]byte(s))
	return fmt.Sprintf("%x", sum[:10])
}

// nodeID includes the cell's ID, so that the controller can refuse a node of another cell.
func nodeID(cell, node string) string { return node + "@" + cell }

// Tenants determines which tenant's data the pods of a namespace can use.
type Tenants struct {
	// ByNamespace has the exceptions to the rule that a namespace uses the tenant of its name.
	ByNamespace map[string]string
	// Shared are the tenants whose datasets every namespace may mount.
	Shared []string
	// Backup are the tenants of backup tools, which copy the claims of all namespaces.
	Backup []string
}

// mayClone also allows a backup tool's tenant as the source, since the claims that the tool has restored
// belong to that tenant. Kubernetes passes only sources from a claim's own namespace.
func (t Tenants) mayClone(from, to string) bool {
	return from == to || slices.Contains(t.Shared, from) || slices.Contains(t.Backup, to) || slices.Contains(t.Backup, from)
}

func (t Tenants) of(namespace string) string {
	if tenant, ok := t.ByNamespace[namespace]; ok {
		return tenant
	}
	return namespace
}

// forPods returns the tenant whose volumes the pods of a namespace may reach without a claim. That is none for the
// namespace default, unless it is mapped. The tenant of that name has every volume that an administrator has
// created under a plain name.
func (t Tenants) forPods(namespace string) (string, error) {
	if _, mapped := t.ByNamespace[namespace]; !mapped && namespace == layout.DefaultTenant {
		return "", errs.New(errs.PermissionDenied, "", "the namespace default has no tenant for datasets and the agent").
			WithHint("use another namespace; an administrator can give the driver --namespace-tenant default=TENANT")
	}
	return t.of(namespace), nil
}

// dataset resolves a name that the author of a pod wrote. It refuses another tenant's
// dataset without asking the cell, so the error does not reveal whether that exists.
func (t Tenants) dataset(namespace, text string) (id, error) {
	if namespace == "" {
		return id{}, unknownNamespace()
	}
	own := t.of(namespace)
	name := strings.TrimSuffix(strings.TrimPrefix(text, "strake://"), "/")
	if volume, _, _ := strings.Cut(name, "@"); !strings.Contains(volume, "/") {
		name = own + "/" + name
	}
	n, err := layout.ParseVolumeName(name)
	switch {
	case err != nil:
		return id{}, invalid("dataset %q: %v", text, err).WithHint("set the attribute dataset to NAME@TAG")
	case n.Snapshot == "":
		return id{}, invalid("dataset %q has no tag", text).WithHint("name a version, such as imagenet@v1")
	case slices.Contains(t.Shared, n.Tenant):
	case n.Tenant == own:
		if _, err := t.forPods(namespace); err != nil {
			return id{}, err
		}
	default:
		return id{}, errs.New(errs.PermissionDenied, "", "namespace %s uses tenant %s, and may not read datasets of tenant %s", namespace, own, n.Tenant).
			WithHint("an administrator can share them with --shared-tenant, or create a PersistentVolume")
	}
	return id{n}, nil
}

func unknownNamespace() error {
	return errs.New(errs.PermissionDenied, "", "the pod's namespace is unknown").WithHint("set podInfoOnMount in the CSIDriver")
}
