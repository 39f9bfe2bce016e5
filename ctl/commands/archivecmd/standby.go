package archivecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/s3"
	"strake/ctl/activity"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
)

const (
	standbyPoll = 100 * time.Millisecond
	// firstListingTimeout is how long `standby create` waits to learn whether the cell can reach the store.
	firstListingTimeout = 15 * time.Second
)

const standbyHelp = `Have this cell follow what another cell archives to a store. It keeps a replica of each volume, file
system and run that matches the pattern, new ones too, and brings it up to date in steps. Users can
read, mount and clone what has arrived, but cannot write it until it is promoted.

The pattern is a name, TENANT/, or a pattern in quotes such as 'vision/*' or '*/*'. Running the command
again replaces the standby's settings, and checks the store at once.

--s3-credentials is a file on every chunk server, in the format of ~/.aws/credentials. Its keys need
only to list and read. The cell stores only its path, and never writes to the store.`

func (a *app) standbyCommand() *cobra.Command {
	return cli.Group("standby", "follow another cell's archives, and take over from it", a.standbyCreate(), a.standbyList(), a.standbyPromote(), a.standbyRemove())
}

// standbyPattern applies --tenant to the argument of a command.
func (a *app) standbyPattern(arg string) (layout.Pattern, error) {
	p, err := layout.ParsePattern(a.policyName(arg))
	if err != nil {
		return p, cli.Usage(err)
	}
	return p, nil
}

func patternRequest(p layout.Pattern) *pb.StandbyPattern {
	return &pb.StandbyPattern{Pattern: p.Tenant + "/" + p.Volume}
}

func (a *app) standbyCreate() *cobra.Command {
	s := &pb.Standby{}
	var every time.Duration
	c := &cobra.Command{
		Use: "create PATTERN --from STORE", Short: "create a standby, or replace its settings", Long: standbyHelp, Args: cli.ExactArgs(1),
		Example: "  strake standby create 'vision/*' --from s3://backup/cell1 --every 5m\n" +
			"  strake standby create '*/*' --from s3://backup/cell1 --keep 12 --encryption-key /etc/strake/archive.key",
		RunE: func(c *cobra.Command, args []string) error {
			p, err := a.standbyPattern(args[0])
			if err := cmp.Or(err, checkKeyFlag(c, s.KeyFile), normalizeStore(s)); err != nil {
				return err
			}
			s.Pattern, s.EveryNs = patternRequest(p).Pattern, int64(every)
			return a.WithCell(c.Context(), func(ctx context.Context, cell *client.Cell) error { return a.createStandby(ctx, cell, p, s) })
		},
	}
	f := c.Flags()
	f.StringVar(&s.Url, "from", "", "store to which the other cell archives, s3://BUCKET/PREFIX")
	f.DurationVar(&every, "every", 5*time.Minute, "time between checks of the store")
	f.Uint32Var(&s.Keep, "keep", 3, "number of steps to keep of each replica, besides its tags and held checkpoints")
	f.StringVar(&s.KeyFile, "encryption-key", "", "absolute path of the key file on the chunk servers")
	f.StringVar(&s.CredentialsFile, "s3-credentials", "/etc/strake/s3", "absolute path of the credentials file on the chunk servers")
	f.StringVar(&s.Profile, "profile", "", "profile in that file (default: default)")
	f.StringVar(&s.Endpoint, "endpoint", "", "S3 server, http[s]://HOST[:PORT] (default: the file's endpoint_url, or Amazon S3)")
	f.StringVar(&s.Region, "region", "", "S3 region (default: the file's, or us-east-1)")
	return c
}

func normalizeStore(s *pb.Standby) error {
	if s.Url == "" {
		return cli.Usagef("--from s3://BUCKET/PREFIX is required")
	}
	url, err := s3.ParseURL(s.Url)
	if err != nil {
		return cli.Usage(err)
	}
	s.Url = url.Dir().String()
	if s.Endpoint == "" {
		return nil
	}
	endpoint, err := s3.ParseEndpoint(s.Endpoint)
	if err != nil {
		return cli.Usage(err)
	}
	s.Endpoint = endpoint.String()
	return nil
}

func (a *app) createStandby(ctx context.Context, cell *client.Cell, p layout.Pattern, s *pb.Standby) error {
	if _, err := activity.StandbyClient(cell).SetStandby(ctx, s); err != nil {
		return cli.InvalidAsUsage(a.adminHint(errs.Wrap(err, "create the standby of %s", p)))
	}
	var created activity.Standby
	_, err := awaitStandbys(ctx, cell, firstListingTimeout, func(list activity.Standbys) bool {
		if i := slices.IndexFunc(list.Standbys, func(s activity.Standby) bool { return s.Pattern == p.String() }); i >= 0 {
			created = list.Standbys[i]
		}
		return created.Problem != "" || !created.CheckedAt.IsZero()
	})
	if err != nil {
		return err
	}
	switch notes := a.NewNotes(); {
	case created.Problem != "":
		notes.Add("the standby is created, but the cell cannot list its store: " + created.Problem)
	case created.CheckedAt.IsZero():
		notes.Add("the standby is created, but the cell has not listed its store yet; check `strake standby ls`")
	case created.Names == 0:
		notes.Add("no archives in " + created.URL + " match " + qualified(p.String()) + " yet; check the prefix and the spelling, and write a tenant as TENANT/")
	}
	return a.Print(created, func(w io.Writer) { printStandbys(w, activity.Standbys{Standbys: []activity.Standby{created}}) })
}

// awaitStandbys polls the list of standbys until passes accepts it or the limit expires. It returns the
// last list.
func awaitStandbys(ctx context.Context, cell *client.Cell, limit time.Duration, passes func(activity.Standbys) bool) (activity.Standbys, error) {
	for deadline := time.Now().Add(limit); ; {
		list, err := activity.ReadStandbys(ctx, cell)
		if err != nil || passes(list) || time.Now().After(deadline) {
			return list, err
		}
		if err := task.Real.Sleep(ctx, standbyPoll); err != nil {
			return list, err
		}
	}
}

func (a *app) standbyList() *cobra.Command {
	return &cobra.Command{
		Use: "ls [PATTERN]", Short: "list the standbys, and the newest step and the lag of each replica", Args: cobra.MaximumNArgs(1),
		Example: "  strake standby ls\n  strake standby ls vision/",
		RunE: func(c *cobra.Command, args []string) error {
			all := "*/*"
			if a.TenantFlagGiven() {
				all = "*"
			}
			p, err := a.standbyPattern(append(args, all)[0])
			if err != nil {
				return err
			}
			return a.WithCell(c.Context(), func(ctx context.Context, cell *client.Cell) error {
				list, err := activity.ReadStandbys(ctx, cell)
				if err != nil {
					return a.adminHint(err)
				}
				list = list.Matching(p)
				return a.Print(list, func(w io.Writer) { printStandbys(w, list) })
			})
		},
	}
}

func noticeTexts(list activity.Standbys) (texts []string) {
	for _, n := range list.Notices {
		texts = append(texts, n.Name+": "+n.Text)
	}
	return texts
}

func timeText(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.Format(time.DateTime)
}

func printStandbys(w io.Writer, list activity.Standbys) {
	if len(list.Standbys)+len(list.Replicas) == 0 {
		fmt.Fprintln(w, "no standbys; create one: strake standby create PATTERN --from s3://BUCKET/PREFIX")
		return
	}
	var rows [][]string
	var problems []string
	for _, s := range list.Standbys {
		rows = append(rows, []string{s.Pattern, s.URL, layout.DurationText(s.Every), strconv.Itoa(s.Keep), timeText(s.CheckedAt)})
		if s.Problem != "" {
			problems = append(problems, s.Pattern+": "+s.Problem)
		}
	}
	if len(rows) > 0 {
		cli.Table(w, []string{"STANDBY", "STORE", "EVERY", "KEEP", "CHECKED (UTC)"}, rows)
	}
	if len(rows) > 0 && len(list.Replicas) > 0 {
		fmt.Fprintln(w)
	}
	cli.PrintWarnings(w, slices.Concat(problems, printReplicas(w, list.Replicas)))
	printNotices(w, list)
}

func printNotices(w io.Writer, list activity.Standbys) {
	for _, text := range noticeTexts(list) {
		fmt.Fprintln(w)
		cli.Hanging(w, "note: ", text)
	}
}

// printReplicas prints the replicas, and returns their problems.
func printReplicas(w io.Writer, list []activity.Replica) (problems []string) {
	var rows [][]string
	for _, r := range list {
		lag := "-"
		if r.Lag != nil {
			lag = r.Lag.String()
		}
		rows = append(rows, []string{r.Name, cmp.Or(r.Kind, "-"), r.State, cmp.Or(r.Step, "-"), timeText(r.Moment), lag, cmp.Or(r.Remark(), "-")})
		if r.Problem != "" {
			problems = append(problems, r.Name+": "+r.Problem)
		}
	}
	if len(rows) > 0 {
		cli.Table(w, []string{"REPLICA", "KIND", "STATE", "NEWEST STEP", "TAKEN (UTC)", "LAG", "NOTE"}, rows)
	}
	return problems
}

func (a *app) standbyRemove() *cobra.Command {
	return &cobra.Command{
		Use: "rm PATTERN", Short: "stop following; the replicas stay, read-only", Args: cli.ExactArgs(1), Example: "  strake standby rm 'vision/*'",
		Long: `Remove a standby. Its replicas keep their steps and stay read-only. You can then promote them, remove
them, or have a new standby continue them. Promoted ones that match leave the list of replicas.`,
		RunE: func(c *cobra.Command, args []string) error {
			p, err := a.standbyPattern(args[0])
			if err != nil {
				return err
			}
			return a.WithCell(c.Context(), func(ctx context.Context, cell *client.Cell) error { return a.removeStandby(ctx, cell, p) })
		},
	}
}

func (a *app) removeStandby(ctx context.Context, cell *client.Cell, p layout.Pattern) error {
	op := "remove the standby of " + p.String()
	reply, err := activity.StandbyClient(cell).RemoveStandby(ctx, patternRequest(p))
	if err != nil {
		return a.adminHint(errs.Wrap(err, "%s", op))
	}
	removed, inState := activity.StandbysOf(reply), map[string]int{}
	for _, r := range removed.Replicas {
		inState[r.State]++
	}
	if len(removed.Standbys) == 0 && inState[pb.ReplicaPromoted] == 0 {
		return errs.New(errs.NotFound, op, "no standby has exactly that pattern").WithHint("list them with `strake standby ls`")
	}
	if n := inState[pb.ReplicaStopped]; n > 0 {
		a.NewNotes().Add("the cell keeps " + layout.CountText(n, "replica", "replicas") + " read-only; use `strake standby promote`, `strake volume rm` or `strake fs rm`")
	}
	return a.Print(map[string]string{"removed": p.String()}, func(w io.Writer) { fmt.Fprintf(w, "removed the standby of %s\n", qualified(p.String())) })
}
