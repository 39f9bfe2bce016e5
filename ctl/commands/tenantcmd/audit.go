package tenantcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/meta/state"
)

func (a *app) audit() *cobra.Command {
	var q client.AuditQuery
	var filter cli.LogFilter
	var follow bool
	c := &cobra.Command{
		Use: "audit", Short: "show who made administrative calls, and with what result", Args: cli.ExactArgs(0),
		Long: `Show the audit log: administrative calls to the metadata service, opens for writing, logins, and
refused calls of any kind. A tenant sees its own, and what administrators did to it.

The cell keeps the newest 1,000 entries of each kind for each tenant, and ten times as many for each
role. Each call that destroys data or changes access is a kind of its own, so routine calls never push
it out. To archive the log, poll it with --after.`,
		Example: "  strake audit\n  strake audit --tenant vision --failed\n  strake audit --since 7d --user alice --volume vision/train\n  strake audit --after 4711 --most 1000 -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if q.Most < 1 || q.Most > state.MaxPage {
				return cli.Usagef("--most %d: must be from 1 to %d", q.Most, state.MaxPage)
			}
			q.Tenant = strings.ToLower(strings.TrimSuffix(strings.TrimSpace(q.Tenant), "/")) // names have no capitals
			if q.After == 0 && cmd.Flags().Changed("after") {
				q.After = math.MaxUint64 // selects the oldest; to the cell, 0 means the newest
			}
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				f, err := filter.In(cell, q.Tenant)
				if err != nil {
					return err
				}
				q.Since, q.Until, q.User, q.Volume = f.Since, f.Until, f.User, f.Volume
				list, err := cell.Audit(ctx, q)
				if err != nil {
					return err
				}
				if len(list) == 0 {
					filter.HintAtTenant(ctx, a.App, cell, f)
					a.hintAtUnknownTenant(ctx, cell, q.Tenant)
				}
				if follow {
					return a.followAudit(ctx, cell, q, list)
				}
				return a.Print(map[string]any{"entries": cli.OrEmpty(list)}, func(w io.Writer) { auditTable(w, list) })
			})
		},
	}
	f := c.Flags()
	f.StringVar(&q.Tenant, "tenant", "", "show only calls that were made as this tenant or concern it")
	f.BoolVar(&q.Failed, "failed", false, "show only calls that failed or were refused")
	f.Uint64Var(&q.After, "after", 0, "show the entries after this ID instead of the newest; 0 starts at the oldest")
	f.Uint32Var(&q.Most, "most", 50, "number of entries to show")
	f.BoolVar(&follow, "follow", false, "keep printing new entries, one per line")
	filter.Add(c)
	return c
}

func (a *app) hintAtUnknownTenant(ctx context.Context, cell *client.Cell, tenant string) {
	if tenant == "" {
		return
	}
	if _, err := cell.LookUpTenant(ctx, tenant); errs.KindOf(err) == errs.NotFound {
		a.Infof("there is no tenant %s; `strake tenant ls` lists them", tenant)
	}
}

func (a *app) followAudit(ctx context.Context, cell *client.Cell, q client.AuditQuery, list []client.AuditEntry) error {
	q.After, q.Most = cmp.Or(q.After, math.MaxUint64), state.MaxPage
	return cli.Follow(ctx, a.App, list, func(e client.AuditEntry) {
		fmt.Fprintln(a.Out, strings.Join(auditRow(e), "  "))
	}, func(list []client.AuditEntry) ([]client.AuditEntry, error) {
		if len(list) > 0 {
			q.After = list[len(list)-1].ID
		}
		return cell.Audit(ctx, q)
	})
}

func auditRow(e client.AuditEntry) []string {
	if e.Skipped > 0 {
		e.Result += fmt.Sprintf(" (after %d not recorded)", e.Skipped)
	}
	return []string{fmt.Sprint(e.ID), e.At.Local().Format(time.DateTime), e.Caller, cmp.Or(e.Tenant, "-"), cmp.Or(e.From, "-"), e.Call, e.Result, e.Arguments}
}

func auditTable(w io.Writer, list []client.AuditEntry) {
	if len(list) == 0 {
		fmt.Fprintln(w, "no entries")
		return
	}
	var rows [][]string
	for _, e := range list {
		rows = append(rows, auditRow(e))
	}
	cli.Table(w, []string{"ID", "TIME", "CALLER", "TENANT", "FROM", "CALL", "RESULT", "ARGUMENTS"}, rows)
}
