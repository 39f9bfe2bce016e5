package console

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"strake/client"
	"strake/client/checkpoint"
	"strake/ctl/activity"
	"strake/ctl/console/watch"
	"strake/internal/layout"
	"strake/internal/retention"
	"strake/proto/pb"
)

// quota is the usage of a resource, and its limit if it has one.
type quota struct{ Used, Limit uint64 }

// Fill returns the fraction of the limit that is used.
func (q quota) Fill() float64 { return ratio(float64(q.Used), float64(q.Limit)) }

// Tight reports whether the limit is near.
func (q quota) Tight() bool { return q.Fill() >= 0.9 }

type tenantRow struct {
	client.TenantInfo
	Stored, Size, Count quota
}

func tenantRowOf(t client.TenantInfo) tenantRow {
	return tenantRow{t, quota{t.Charged.Total, t.StoredLimit}, quota{t.Bytes, t.QuotaBytes}, quota{t.Volumes, t.QuotaVolumes}}
}

// Own describes the tenant that the console is confined to.
func (p *page) Own() tenantRow {
	return tenantRowOf(append(head(slices.Clone(p.Tenants.Value), 1), client.TenantInfo{})[0])
}

func tenantsView(p *page) any {
	var rows []tenantRow
	for _, t := range p.Tenants.Value {
		if p.matches(t.Name) {
			rows = append(rows, tenantRowOf(t))
		}
	}
	return paginate(p, "page", pageRows, rows)
}

// overduePeriods is the age, in a policy's periods, from which its newest archive is late.
const overduePeriods = 3

type backup struct {
	client.Policy
	Label, Tone string
	Keeps       string        // which archives the policy keeps; empty if it has no retention rule for archives
	Age         time.Duration // age of the newest archive; 0 means there is none
}

func backupOf(policy client.Policy, now time.Time) backup {
	b := backup{Policy: policy, Label: "ok", Tone: "good"}
	if !policy.ArchivedAt.IsZero() {
		b.Age = max(now.Sub(policy.ArchivedAt), time.Second).Truncate(time.Second)
	}
	if policy.URL != "" && policy.Every > 0 || policy.Checkpoints {
		b.Keeps = retention.Rule{Snapshots: policy.Keep, Archives: policy.KeepArchives,
			Calendar: retention.Calendar{policy.KeepHourly, policy.KeepDaily, policy.KeepWeekly, policy.KeepMonthly, policy.KeepYearly}}.ArchivesText()
	}
	switch isPattern := layout.IsPattern(policy.Volume); {
	case policy.Problem != "":
		b.Label, b.Tone = "failing", "bad"
	case policy.Warning != "":
		b.Label, b.Tone = "not encrypted", "warn"
	case policy.URL != "" && !backsUp(policy) && !policy.Checkpoints:
		b.Label, b.Tone = "no backups", "plain" // it only evicts or stages
	case isPattern && b.Age == 0:
		b.Label, b.Tone = "pattern", "plain"
	case policy.URL == "":
		b.Label, b.Tone = "snapshots only", "plain"
	case b.Age == 0:
		b.Label, b.Tone = "no archive yet", "plain"
	case !isPattern && policy.Every > 0 && b.Age/overduePeriods > policy.Every:
		b.Label, b.Tone = "late", "warn"
	}
	return b
}

func backsUp(p client.Policy) bool { return p.URL != "" && (p.Every > 0 || p.Tags) }

type backupLists struct {
	paged[backup]
	Uncovered paged[client.VolumeInfo]
	Replicas  paged[activity.Replica]
}

// replicaRows returns the replicas that match the filter: those that fail, and then those with the largest lag.
func replicaRows(p *page) []activity.Replica {
	rows := filter(p.Standbys.Value.Replicas, func(r activity.Replica) bool { return p.matches(r.Name, r.State) })
	lagOf := func(r activity.Replica) time.Duration { return *cmp.Or(r.Lag, new(time.Duration)) }
	slices.SortStableFunc(rows, func(a, b activity.Replica) int {
		return cmp.Or(trueFirst(a.Problem != "", b.Problem != ""), cmp.Compare(lagOf(b), lagOf(a)))
	})
	return rows
}

func backupsView(p *page) any {
	var rows []backup
	covered := map[string]bool{}
	for _, policy := range p.Policies.Value {
		covered[policy.Volume] = backsUp(policy)
		if b := backupOf(policy, p.Now); p.matches(b.Volume, b.URL, b.From, b.Label) {
			rows = append(rows, b)
		}
	}
	for _, fs := range p.FileSystems.Value {
		covered[fs.Name] = covered[fs.Name] || fs.Cache // A cache can have no policy.
	}
	for _, r := range p.Standbys.Value.Replicas {
		covered[r.Name] = covered[r.Name] || r.Kind != "" && r.State != pb.ReplicaPromoted // Neither can a replica.
	}
	slices.SortStableFunc(rows, func(a, b backup) int {
		return cmp.Or(trueFirst(a.Tone == "bad", b.Tone == "bad"), trueFirst(a.Tone == "warn", b.Tone == "warn"))
	})
	uncovered := filter(p.Volumes.Value, func(v client.VolumeInfo) bool {
		n, _ := layout.ParseVolumeName(v.Name)
		return p.Policies.Known() && !covered[v.Name] && layout.ReservedFor(n.Volume) == "" && p.matches(v.Name)
	})
	return backupLists{paginate(p, "page", pageRows, rows), paginate(p, "uncovered", pageRows, uncovered), paginate(p, "replicas", pageRows, replicaRows(p))}
}

type checkpointList struct {
	paged[checkpoint.Info]
	Reading watch.Reading[[]checkpoint.Info]
}

func checkpointsView(p *page) any {
	all := p.source.Checkpoints(p.request.Context())
	list := filter(all.Value, func(c checkpoint.Info) bool { return p.matches(c.Run, c.Job) })
	slices.SortStableFunc(list, func(a, b checkpoint.Info) int { return b.CreatedAt.Compare(a.CreatedAt) })
	return checkpointList{paginate(p, "page", pageRows, list), all}
}

func accessView(p *page) any {
	p.Access = p.source.Access(p.request.Context())
	list := filter(p.Access.Value, func(a client.Access) bool {
		return p.matches(a.Name, a.Kind, a.State, a.ID, strings.Join(a.Tenants, " "))
	})
	slices.SortStableFunc(list, func(a, b client.Access) int { return trueFirst(a.Works(), b.Works()) })
	return paginate(p, "page", pageRows, list)
}

func auditView(p *page) any {
	return paginate(p, "page", pageRows, filter(p.Audit.Value, func(e client.AuditEntry) bool {
		return p.matches(e.Caller, e.Tenant, e.From, e.Call, e.Arguments, e.Result)
	}))
}
