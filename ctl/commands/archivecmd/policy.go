package archivecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/archive"
	"strake/client/s3"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/retention"
)

const policyHelp = `Create or replace a volume's policy. The cell then takes a snapshot auto-DATE-TIME in every period,
archives each, keeps the newest, and evicts the volume's tags that nobody has opened for a while.
A snapshot is not removed before it is archived.

Instead of a volume, name a tenant as TENANT/, or a pattern in quotes such as 'train-*' or '*/*'. It
covers today's and future volumes that have no policy of their own.

With --every and --to, a policy also archives all tags, which include the versions of datasets. For a
tenant or a pattern, it archives the checkpoints of the matching training runs too. --tags=false and
--checkpoints=false leave those out. Without --every, --tags or --checkpoints archives only those.

Settings that you omit return to their defaults. If that or a lower number would delete snapshots
or archives, or end any backups, the command says which and needs --yes.

If a volume comes under a policy that keeps less in any other way, as when its own is removed, that policy
leaves the snapshots and archives from before. So does a shorter --every whose numbers reach less far back.
--adopt applies the retention to those too.

--s3-credentials is a file on every chunk server, in the format of ~/.aws/credentials. The cell stores
only its path. It may also set addressing_style, server_side_encryption and sse_kms_key_id.
A policy with a store also lets the cell stage that tenant's tags from the store.`

func (a *app) policySet() *cobra.Command {
	var p client.Policy
	var yes bool
	c := &cobra.Command{
		Use: "set VOLUME|PATTERN", Short: "create or replace the policy of a volume, a tenant or a pattern", Long: policyHelp, Args: cli.ExactArgs(1),
		Example: "  strake policy set train --every 30m --keep 4 --to s3://backup/cell1 --s3-credentials /etc/strake/s3 --keep-archives 48\n" +
			"  strake policy set imagenet --evict-after 14d --to s3://archive/datasets --s3-credentials /etc/strake/s3\n" +
			"  strake policy set vision/ --every 1h --keep 2 --keep-daily 7 --to s3://backup/cell1 --s3-credentials /etc/strake/s3",
		RunE: func(c *cobra.Command, args []string) error {
			if err := checkKeyFlag(c, p.KeyFile); err != nil {
				return err
			}
			p.Volume = a.policyName(args[0])
			if p.URL != "" {
				u, err := s3.ParseURL(p.URL)
				if err != nil {
					return cli.Usage(err)
				}
				p.URL = u.Dir().String()
			}
			if p.Endpoint != "" {
				u, err := s3.ParseEndpoint(p.Endpoint)
				if err != nil {
					return cli.Usage(err)
				}
				p.Endpoint = u.String()
			}
			p = withChosenContent(c.Flags(), p)
			set := func(ctx context.Context, cell *client.Cell) error { return a.setPolicy(ctx, cell, p, yes) }
			if p.Checkpoints || layout.IsPattern(p.Volume) {
				return a.WithCell(c.Context(), set)
			}
			return a.WithVolume(c.Context(), "set policy", p.Volume, set)
		},
	}
	f := c.Flags()
	f.BoolVar(&yes, "yes", false, "confirm that the new policy deletes snapshots or archives, or ends backups")
	f.DurationVar(&p.Every, "every", 0, "time between snapshots")
	f.IntVar(&p.Keep, "keep", 0, "number of snapshots to keep on flash")
	f.StringVar(&p.URL, "to", "", "store for the archives, s3://BUCKET/PREFIX")
	f.IntVar(&p.KeepArchives, "keep-archives", 0, "number of archives to keep (default: as --keep)")
	f.IntVar(&p.KeepHourly, "keep-hourly", 0, "also keep the last archive of this many hours")
	f.IntVar(&p.KeepDaily, "keep-daily", 0, "also keep the last archive of this many days")
	f.IntVar(&p.KeepWeekly, "keep-weekly", 0, "also keep the last archive of this many weeks")
	f.IntVar(&p.KeepMonthly, "keep-monthly", 0, "also keep the last archive of this many months")
	f.IntVar(&p.KeepYearly, "keep-yearly", 0, "also keep the last archive of this many years")
	f.BoolVar(&p.Adopt, "adopt", false, "apply the retention also to what was kept from an earlier policy")
	f.BoolVar(&p.Tags, "tags", false, "archive every tag, and keep those archives (default: with --every and --to)")
	f.BoolVar(&p.Checkpoints, "checkpoints", false, "archive every checkpoint of the runs with this name or pattern (default: for a pattern with --every and --to)")
	f.DurationVar(&p.VerifyEvery, "verify-every", 0, "read the archives back this often, such as 7d")
	f.Var((*percent)(&p.VerifyPercent), "verify-sample", "share of the data that each verification reads, such as 5%; all without this flag")
	f.StringVar(&p.KeyFile, "encryption-key", "", "absolute path of the key file on the chunk servers")
	f.BoolVar(&p.Unencrypted, "unencrypted", false, "store plaintext although the prefix has encrypted archives")
	f.BoolVar(&p.Uncompressed, "uncompressed", false, "do not compress the data")
	f.DurationVar(&p.EvictAfter, "evict-after", 0, "evict tags that were not opened for this long, such as 14d")
	f.StringVar(&p.CredentialsFile, "s3-credentials", "", "absolute path of the credentials file on the chunk servers")
	f.StringVar(&p.Profile, "profile", "", "profile in that file (default: default)")
	f.StringVar(&p.Endpoint, "endpoint", "", "S3 server, http[s]://HOST[:PORT] (default: the file's endpoint_url, or Amazon S3)")
	f.StringVar(&p.Region, "region", "", "S3 region (default: the file's, or us-east-1)")
	return c
}

// policyName applies --tenant to the name instead of the connection, because the cell refuses
// policies to callers who are confined to a tenant.
func (a *app) policyName(name string) string {
	if a.TenantFlagGiven() {
		if layout.IsPattern(name) && !strings.Contains(name, "/") {
			name = a.Tenant() + "/" + name
		}
		name = a.AsAdministrator(name)
	}
	if p, err := layout.ParsePattern(name); err == nil && layout.IsPattern(name) {
		return p.String()
	}
	return name
}

// adminHint explains the refusal for an administrator whose environment names a tenant.
func (a *app) adminHint(err error) error {
	if errs.KindOf(err) != errs.PermissionDenied || a.Config.Tenant == "" {
		return err
	}
	return &errs.Error{Kind: errs.PermissionDenied, Cause: err, Hint: "ask an administrator; if you are one, add --tenant " + a.Config.Tenant}
}

func (a *app) setPolicy(ctx context.Context, cell *client.Cell, p client.Policy, yes bool) error {
	old, err := cell.Policy(ctx, p.Volume)
	if err != nil && errs.KindOf(err) != errs.NotFound {
		return cli.InvalidAsUsage(a.adminHint(err))
	}
	if old.KeyFile != "" && p.KeyFile == "" && p.URL != "" && !yes && !p.Unencrypted {
		return errs.New(errs.InvalidArgument, "set the policy of "+qualified(p.Volume), "it would stop encrypting").WithHint("repeat --encryption-key %s, or add --unencrypted", old.KeyFile)
	}
	effect, err := archive.PreviewPolicy(ctx, cell, p)
	if errs.KindOf(err) == errs.NotFound && isTenant(ctx, cell, p.Volume) {
		return &errs.Error{Kind: errs.NotFound, Cause: err, Hint: "for all volumes of that tenant, write " + p.Volume + "/"}
	} else if err != nil {
		return cli.InvalidAsUsage(a.adminHint(err))
	}
	if !yes {
		if err := checkBackupsContinue(ctx, cell, old, p); err != nil {
			return errs.Wrap(a.adminHint(err), "set the policy of %s", qualified(p.Volume))
		}
	}
	if effect.StoreError != nil && old.URL != "" && !reachesStoreAs(p, old) && !yes {
		return errs.New(errs.InvalidArgument, "set the policy of "+qualified(p.Volume), "its backups would fail, because the cell cannot use the store: %v", effect.StoreError).
			WithHint("check --to, --endpoint and the credentials, or add --yes")
	}
	loss := lossText(effect)
	if loss != "" && !yes {
		keep := "raise --keep and --keep-archives"
		if p.Adopt {
			keep = "leave out --adopt"
		} else if old.Every > 0 || old.Checkpoints {
			keep = "repeat the current settings (" + strings.Join(settingsOf(old, client.Policy{}), " ") + ")"
		}
		return errs.New(errs.InvalidArgument, "set the policy of "+qualified(p.Volume), "it would delete %s", loss).WithHint("%s, or add --yes", keep)
	}
	if err := cell.SetPolicy(ctx, p); err != nil {
		return cli.InvalidAsUsage(err)
	}
	notes := a.NewNotes()
	if loss != "" {
		notes.Add("the policy of " + qualified(p.Volume) + " now deletes " + loss)
	}
	if dropped := settingsOf(old, p); len(dropped) > 0 {
		notes.Add("these settings of the previous policy no longer apply: " + strings.Join(dropped, " "))
	}
	if layout.IsPattern(p.Volume) && coversNothing(ctx, cell, p) {
		notes.Add("no volume matches " + p.Volume + " yet; check the spelling")
	}
	if p.Every > 0 && p.Every < old.Every && historySpan(p) < historySpan(old) {
		notes.Add("with the shorter period, the newest snapshots and archives reach back " + layout.DurationText(historySpan(p)) + " instead of " + layout.DurationText(historySpan(old)))
	}
	if keepsEarlier(ctx, cell, p) {
		notes.Add("the policy leaves the snapshots and archives that were kept from an earlier one; add --adopt to apply it to those too")
	}
	if effect.StoreError != nil {
		notes.Add("the policy is set, but the cell could not check its store: " + effect.StoreError.Error())
	}
	return a.Print(p, func(w io.Writer) { printPolicies(w, []client.Policy{p}) })
}

// reachesStoreAs reports whether two policies use the same store in the same way.
func reachesStoreAs(p, other client.Policy) bool {
	access := func(p client.Policy) [6]string {
		return [...]string{p.URL, p.Endpoint, p.Region, p.CredentialsFile, p.Profile, p.KeyFile}
	}
	return access(p) == access(other)
}

// historySpan returns the time that a policy's history covers without its calendar settings.
func historySpan(p client.Policy) time.Duration {
	const longest = 1 << 62
	return time.Duration(min(float64(p.Every)*float64(max(p.Keep, p.KeepArchives)), longest))
}

// keepsEarlier reports whether a policy keeps the snapshots and archives that predate it. For a pattern, it
// also checks the pattern's copy for each volume. It ignores errors.
func keepsEarlier(ctx context.Context, cell *client.Cell, p client.Policy) bool {
	if now, _ := cell.Policy(ctx, p.Volume); now.KeepsEarlier || !layout.IsPattern(p.Volume) {
		return now.KeepsEarlier
	}
	all, _ := cell.Policies(ctx)
	return slices.ContainsFunc(all, func(one client.Policy) bool { return one.From == p.Volume && one.KeepsEarlier })
}

func isTenant(ctx context.Context, cell *client.Cell, name string) bool {
	tenants, _ := cell.Tenants(ctx) // the result only improves a hint, so an error is ignored
	return slices.ContainsFunc(tenants, func(t client.TenantInfo) bool { return t.Name == name })
}

// coversNothing reports whether a policy's pattern matches no volume. It returns false for a policy that is
// only for checkpoints, and after an error.
func coversNothing(ctx context.Context, cell *client.Cell, p client.Policy) bool {
	pattern, _ := layout.ParsePattern(p.Volume)
	volumes, err := cell.Volumes(ctx, "", false)
	return err == nil && (p.Every > 0 || p.Tags) && !slices.ContainsFunc(volumes, func(v client.VolumeInfo) bool {
		n, _ := layout.ParseVolumeName(v.Name)
		return pattern.Covers(n)
	})
}

func lossText(e archive.PolicyEffect) string {
	var parts []string
	if e.Snapshots > 0 {
		parts = append(parts, layout.CountText(e.Snapshots, "snapshot", "snapshots"))
	}
	if e.Archives > 0 {
		parts = append(parts, layout.CountText(e.Archives, "archive", "archives"))
	} else if e.Archives < 0 {
		parts = append(parts, fmt.Sprintf("any archives beyond the new limit (the store could not be listed: %v)", e.StoreError))
	}
	if e.Loss != nil {
		return strings.Join(parts, " and ") + ": " + strings.Join(e.Loss.Archives, ", ")
	}
	return strings.Join(parts, " and ")
}

// settingsOf returns the flags for the schedule, store and retention that p sets and except does not.
func settingsOf(p, except client.Policy) (flags []string) {
	add := func(only bool, flag string, value any) {
		if only {
			flags = append(flags, fmt.Sprintf("--%s %v", flag, value))
		}
	}
	add(p.Every > 0 && except.Every == 0, "every", p.Every)
	add(p.Keep > 0 && except.Keep == 0, "keep", p.Keep)
	add(p.URL != "" && except.URL == "", "to", p.URL)
	if p.URL != "" && except.URL == "" {
		add(p.CredentialsFile != "", "s3-credentials", p.CredentialsFile)
		add(p.Profile != "", "profile", p.Profile)
		add(p.Endpoint != "", "endpoint", p.Endpoint)
		add(p.Region != "", "region", p.Region)
	}
	add(p.KeepArchives > 0 && except.KeepArchives == 0, "keep-archives", p.KeepArchives)
	add(p.EvictAfter > 0 && except.EvictAfter == 0, "evict-after", p.EvictAfter)
	add(p.KeepHourly > 0 && except.KeepHourly == 0, "keep-hourly", p.KeepHourly)
	add(p.KeepDaily > 0 && except.KeepDaily == 0, "keep-daily", p.KeepDaily)
	add(p.KeepWeekly > 0 && except.KeepWeekly == 0, "keep-weekly", p.KeepWeekly)
	add(p.KeepMonthly > 0 && except.KeepMonthly == 0, "keep-monthly", p.KeepMonthly)
	add(p.KeepYearly > 0 && except.KeepYearly == 0, "keep-yearly", p.KeepYearly)
	add(p.VerifyEvery > 0 && except.VerifyEvery == 0, "verify-every", p.VerifyEvery)
	add(p.KeyFile != "" && except.KeyFile == "", "encryption-key", p.KeyFile)
	if p.Tags && !except.Tags {
		flags = append(flags, "--tags")
	}
	if p.Unencrypted && !except.Unencrypted {
		flags = append(flags, "--unencrypted")
	}
	if p.Checkpoints && !except.Checkpoints {
		flags = append(flags, "--checkpoints")
	}
	return flags
}

func (a *app) policyList() *cobra.Command {
	return &cobra.Command{
		Use: "ls", Short: "list the policies, their newest archives and their problems", Args: cli.ExactArgs(0), Example: "  strake policy ls",
		RunE: func(c *cobra.Command, _ []string) error {
			var prefix string
			if a.TenantFlagGiven() { // as in policyName
				prefix, a.Config.Tenant = a.Tenant()+"/", ""
			}
			return a.WithCell(c.Context(), func(ctx context.Context, cell *client.Cell) error {
				list, err := cell.Policies(ctx)
				if err != nil {
					return a.adminHint(err)
				}
				list = slices.DeleteFunc(list, func(p client.Policy) bool { return !strings.HasPrefix(qualified(p.Volume), prefix) })
				return a.Print(map[string]any{"policies": cli.OrEmpty(list)}, func(w io.Writer) { printPolicies(w, list) })
			})
		},
	}
}

func printPolicies(w io.Writer, list []client.Policy) {
	if len(list) == 0 {
		fmt.Fprintln(w, "no policies; create one: strake policy set VOLUME --every 1h --keep 24")
		return
	}
	var rows [][]string
	var problems []string
	for _, p := range list {
		row := []string{p.Volume, "-", "-", cmp.Or(p.URL, "-"), "-", "-", "-"}
		if p.Every > 0 {
			row[1], row[2] = p.Every.String(), strconv.Itoa(p.Keep)
		}
		if p.Every > 0 && p.URL != "" || p.Checkpoints {
			row[4] = retention.Rule{Snapshots: p.Keep, Archives: p.KeepArchives,
				Calendar: retention.Calendar{p.KeepHourly, p.KeepDaily, p.KeepWeekly, p.KeepMonthly, p.KeepYearly}}.ArchivesText()
		}
		if p.EvictAfter > 0 {
			row[5] = p.EvictAfter.String()
		}
		if !p.ArchivedAt.IsZero() {
			row[6] = p.ArchivedAt.Format(time.DateTime)
		}
		rows = append(rows, append(row, notesOn(p)))
		if p.Problem != "" {
			problems = append(problems, p.Volume+": "+p.Problem)
		}
		if p.Warning != "" && p.From == "" {
			problems = append(problems, p.Volume+": "+p.Warning)
		}
	}
	cli.Table(w, []string{"VOLUME", "EVERY", "KEEP", "STORE", "KEEP ARCHIVES", "EVICT AFTER", "NEWEST ARCHIVE (UTC)", "NOTES"}, rows)
	cli.PrintWarnings(w, problems)
}

func notesOn(p client.Policy) string {
	var notes []string
	note := func(only bool, text string) {
		if only {
			notes = append(notes, text)
		}
	}
	note(p.From != "", "from "+p.From)
	note(p.Tags, "tags")
	note(p.Checkpoints, "checkpoints")
	note(p.KeyFile != "", "encrypted")
	note(p.Unencrypted, "unencrypted")
	note(p.KeepsEarlier, "keeps earlier archives")
	note(!p.VerifiedAt.IsZero(), "verified "+p.VerifiedAt.Format(time.DateTime))
	return cmp.Or(strings.Join(notes, ", "), "-")
}

func (a *app) policyRemove() *cobra.Command {
	return &cobra.Command{
		Use: "rm VOLUME|PATTERN", Short: "remove a policy; its snapshots and archives stay", Args: cli.ExactArgs(1), Example: "  strake policy rm train",
		Long: "Remove a policy. Its snapshots and archives stay, also if a pattern that keeps fewer then covers the volume.",
		RunE: func(c *cobra.Command, args []string) error {
			name := a.policyName(args[0])
			return a.WithCell(c.Context(), func(ctx context.Context, cell *client.Cell) error {
				if err := cell.RemovePolicy(ctx, name); err != nil {
					return a.adminHint(err)
				}
				if now, err := cell.Policy(ctx, name); err == nil && now.From != "" {
					a.NewNotes().Add(takeoverText(now))
				}
				return a.Print(map[string]string{"removed": name}, func(w io.Writer) { fmt.Fprintf(w, "removed the policy of %s\n", qualified(name)) })
			})
		},
	}
}

// takeoverText describes the copy of a pattern that has replaced a volume's own policy.
func takeoverText(p client.Policy) string {
	text := "the pattern " + p.From + " now covers " + qualified(p.Volume)
	if p.KeepsEarlier {
		text += ", and leaves its earlier snapshots and archives; `strake policy set --adopt` applies a retention to those"
	}
	return text
}
