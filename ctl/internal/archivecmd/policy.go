package archivecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/s3"
	"strake/ctl/internal/cli"
)

const policyHelp = `Create or replace a volume's policy. The cell then takes a snapshot auto-DATE-TIME in every period,
archives each, keeps the newest, and evicts the volume's tags that nobody has opened for a while.
A snapshot is not removed before it is archived.

--s3-credentials is a file on every chunk server, in the format of ~/.aws/credentials. The cell stores
only its path. A policy with a store also lets the cell stage that tenant's tags from the store.`

func (a *app) policySet() *cobra.Command {
	var p client.Policy
	c := &cobra.Command{
		Use: "set VOLUME", Short: "create or replace a volume's policy", Long: policyHelp, Args: cli.ExactArgs(1),
		Example: "  strake policy set train --every 30m --keep 4 --to s3://backup/cell1 --s3-credentials /etc/strake/s3 --keep-archives 48\n" +
			"  strake policy set imagenet --evict-after 14d --to s3://cold/datasets --s3-credentials /etc/strake/s3",
		RunE: func(c *cobra.Command, args []string) error {
			if p.Volume = args[0]; p.URL != "" {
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
			return a.WithVolume(c.Context(), "set policy", p.Volume, func(ctx context.Context, cell *client.Cell) error {
				if err := cell.SetPolicy(ctx, p); err != nil {
					return cli.InvalidAsUsage(err)
				}
				return a.Print(p, func(w io.Writer) { printPolicies(w, []client.Policy{p}) })
			})
		},
	}
	f := c.Flags()
	f.DurationVar(&p.Every, "every", 0, "time between snapshots")
	f.IntVar(&p.Keep, "keep", 0, "number of snapshots to keep on flash")
	f.StringVar(&p.URL, "to", "", "store for the archives, s3://BUCKET/PREFIX")
	f.IntVar(&p.KeepArchives, "keep-archives", 0, "number of archives to keep (default: as --keep)")
	f.DurationVar(&p.EvictAfter, "evict-after", 0, "evict tags that were not opened for this long, such as 14d")
	f.StringVar(&p.CredentialsFile, "s3-credentials", "", "absolute path of the credentials file on the chunk servers")
	f.StringVar(&p.Profile, "profile", "", "profile in that file (default: default)")
	f.StringVar(&p.Endpoint, "endpoint", "", "S3 server, http[s]://HOST[:PORT] (default: the file's endpoint_url, or Amazon S3)")
	f.StringVar(&p.Region, "region", "", "S3 region (default: the file's, or us-east-1)")
	return c
}

func (a *app) policyList() *cobra.Command {
	return &cobra.Command{
		Use: "ls", Short: "list the policies, their newest archives and their problems", Args: cli.ExactArgs(0), Example: "  strake policy ls",
		RunE: func(c *cobra.Command, _ []string) error {
			return a.WithCell(c.Context(), func(ctx context.Context, cell *client.Cell) error {
				list, err := cell.Policies(ctx)
				if err != nil {
					return err
				}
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
		if p.Every > 0 && p.URL != "" {
			row[4] = strconv.Itoa(max(p.Keep, p.KeepArchives))
		}
		if p.EvictAfter > 0 {
			row[5] = p.EvictAfter.String()
		}
		if !p.ArchivedAt.IsZero() {
			row[6] = p.ArchivedAt.Format(time.DateTime)
		}
		if rows = append(rows, row); p.Problem != "" {
			problems = append(problems, p.Volume+": "+p.Problem)
		}
	}
	cli.Table(w, []string{"VOLUME", "EVERY", "KEEP", "STORE", "KEEP ARCHIVES", "EVICT AFTER", "NEWEST ARCHIVE (UTC)"}, rows)
	cli.PrintWarnings(w, problems)
}

func (a *app) policyRemove() *cobra.Command {
	return &cobra.Command{
		Use: "rm VOLUME", Short: "remove a volume's policy; its snapshots and archives stay", Args: cli.ExactArgs(1), Example: "  strake policy rm train",
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithCell(c.Context(), func(ctx context.Context, cell *client.Cell) error {
				if err := cell.RemovePolicy(ctx, args[0]); err != nil {
					return err
				}
				return a.Print(map[string]string{"removed": args[0]}, func(w io.Writer) { fmt.Fprintf(w, "removed the policy of %s\n", args[0]) })
			})
		},
	}
}
