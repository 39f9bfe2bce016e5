package slurm

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/node/agent"
)

// defaultClass is the class of a reservation whose directives name none.
const defaultClass = "training"

// Site is a Slurm cluster and the cell that it uses.
type Site struct {
	Slurm Scheduler
	// Dial connects to the cell, confined to a tenant. With "" it has all rights of the certificate.
	Dial func(ctx context.Context, tenant string) (*client.Cell, error)
	// Tenants maps users as the node agent does. If it is empty, all jobs belong to Tenant.
	Tenants []agent.TenantUsers
	Tenant  string // "" is the tenant default
	Logger  *slog.Logger
}

// Plan is a job's request, with the tenant and the names that follow from it.
type Plan struct {
	Request
	Job    string `json:"job"` // the name of its reservation, and its STRAKE_JOB
	Tenant string `json:"tenant"`
	groups []uint32
}

// job returns the zero Job if Slurm does not know it.
func (s Site) job(ctx context.Context, id JobID) (Job, error) {
	jobs, err := s.Slurm.Jobs(ctx, id)
	if leader := jobs[id].Leader; leader != 0 && leader != id {
		jobs, err = s.Slurm.Jobs(ctx, leader)
	}
	mergeComponents(jobs)
	return jobs[id], err
}

func (s Site) plan(ctx context.Context, cluster string, job Job) (p Plan, err error) {
	p.Job = jobName(cluster, job.owner())
	if p.Request, err = ParseRequest(strings.NewReader(job.Directives)); err != nil {
		return p, err
	}
	if p.Rate != (client.Rate{}) {
		p.Class = cmp.Or(p.Class, defaultClass) // I/O counts against a reservation only in its class
	}
	if p.groups, err = s.Slurm.Groups(ctx, job.UID); err != nil {
		return p, err
	}
	users := agent.Config{Tenants: s.Tenants, Access: agent.Access{Everyone: true}}
	tenant, err := users.TenantOf(job.UID, append(p.groups, job.GID))
	if err != nil {
		return p, errs.New(errs.PermissionDenied, "", "user %d belongs to no tenant", job.UID).
			WithHint("ask an administrator to add you to map-user or map-group in strake.toml")
	}
	p.Tenant = cmp.Or(tenant, s.Tenant, layout.DefaultTenant)
	for _, list := range [][]string{p.Datasets, p.FileSystems} {
		for i, name := range list {
			if !strings.Contains(name, "/") {
				list[i] = p.Tenant + "/" + name
			}
		}
	}
	return p, nil
}

func (s Site) withCell(ctx context.Context, tenant string, use func(*client.Cell) error) error {
	cell, err := s.Dial(ctx, tenant)
	if err != nil {
		return err
	}
	defer cell.Close() // it has no writes to flush
	return use(cell)
}

// jobName is slurm.CLUSTER.ID. Several clusters can share a cell if their names differ.
func jobName(cluster string, id JobID) string { return clusterPrefix(cluster) + id.String() }

func clusterPrefix(cluster string) string { return "slurm." + namePart(cluster, longestPart) + "." }

const (
	longestPart = 22 // of a cluster's or node's name, within a volume's name
	ownerLength = 6
)

// scratchVolume is TENANT/slurm.CLUSTER.ID.NODE.OWNER. The owner keeps a cluster from deleting the volumes of another
// that has the same name.
func (p Plan) scratchVolume(node, owner string) string {
	room := layout.MaxName - len(p.Job+".."+owner)
	return p.Tenant + "/" + p.Job + "." + namePart(node, min(room, longestPart)) + "." + owner
}

// jobOf returns the job that a reservation belongs to, or 0.
func jobOf(cluster, name string) JobID {
	number, ours := strings.CutPrefix(name[strings.Index(name, "/")+1:], clusterPrefix(cluster))
	id, err := ParseJobID(number)
	if !ours || err != nil || id.String() != number {
		return 0
	}
	return id
}

// jobOfVolume returns the job that a scratch volume belongs to, or 0. A volume that release 0.6.0 created names no owner.
func jobOfVolume(cluster, owner, name string) JobID {
	parts := strings.Split(name[strings.Index(name, "/")+1:], ".")
	if len(parts) == 5 && parts[4] == owner {
		parts = parts[:4]
	}
	if len(parts) != 4 || parts[3] != namePart(parts[3], longestPart) {
		return 0
	}
	return jobOf(cluster, strings.Join(parts[:3], "."))
}

// namePart makes a cluster's or node's name valid as part of a volume's name. A name that it has to change gets
// a hash, so that different names stay different.
func namePart(name string, longest int) string {
	const hashLength = 10
	plain := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || r == '_' {
			return r
		}
		return '-'
	}, strings.ToLower(name))
	if plain == name && name != "" && len(name) <= longest {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%s-%x", plain[:min(len(plain), longest-hashLength-1)], sum[:hashLength/2])
}

// removeScratch frees a scratch volume at once. It fences the writer, whose node may be dead.
func removeScratch(ctx context.Context, cell *client.Cell, name string) error {
	err := cell.RemoveVolume(ctx, name, true)
	if errors.Is(err, errs.LeaseHeld) {
		var volume *client.Volume
		if volume, err = cell.Open(ctx, name, client.OpenOptions{Write: true, Force: true}); err == nil {
			err = cmp.Or(volume.CloseContext(ctx), cell.RemoveVolume(ctx, name, true))
		}
	}
	return ignoreMissing(err)
}

func ignoreMissing(err error) error {
	if errs.KindOf(err) == errs.NotFound {
		return nil
	}
	return err
}
