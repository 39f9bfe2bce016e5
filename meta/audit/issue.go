package audit

import (
	"context"
	"strings"

	"strake/internal/errs"
	"strake/internal/identity"
)

// Issue is a request for certificates: a join, a login or a renewal. A refused request has only the fields
// that were known when it was refused.
type Issue struct {
	Call    string
	Roles   identity.Role
	Name    string
	KeyIDs  []string
	Creator string // the creator of the join token
	Tenants []string
}

// RecordIssue logs a request for certificates. It does not block, because renewals need no
// quorum. A server that is not the leader writes only to its own log.
func (l *Log) RecordIssue(ctx context.Context, tenant string, leader bool, issue Issue, failure error) {
	if errs.KindOf(failure) == errs.NotLeader {
		return
	}
	if len(issue.Tenants) > 1 { // no tenant may learn the names of the others
		tenant = ""
	}
	var roles []string
	for _, role := range issue.Roles.Each() {
		roles = append(roles, role.String())
	}
	var args arguments
	for _, field := range [][2]string{{"roles", strings.Join(roles, ",")}, {"name", issue.Name}, {"key_ids", strings.Join(issue.KeyIDs, ",")},
		{"token_by", issue.Creator}, {"tenants", strings.Join(issue.Tenants, ",")}} {
		if field[1] != "" {
			args.addText(field[0], field[1])
		}
	}
	// Each kind of call has its own ring buffer (see doc.go), so that renewals evict neither joins nor
	// other calls.
	e := l.newEntry(ctx, tenant, issue.Call, issue.Call, &args, failure)
	if l.logLocally(&e) && leader {
		notices := noticesOfRefusal(ctx, e)
		// The caller of a login has no certificate yet, and so no tenant. Copy the entry to the log of the
		// tenant that it joins.
		if issue.Call == "Join" && failure == nil && tenant == "" && len(issue.Tenants) == 1 && issue.Tenants[0] != identity.AllTenants {
			notices = append(notices, e.noticeFor(issue.Tenants[0]))
		}
		l.writeLater(l.enqueue(e, notices...))
	}
}
