package archivecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"strake/client/archive"
)

const verifyHelp = `Compare every block of an archive with its SHA-256, and the whole with its digest. It needs no cell.
Damaged objects are recorded in the store, so that new archives do not share them.

--all checks every archive, or those of a VOLUME or TENANT/, and downloads shared data once. With
--sample, it checks that all objects exist, and reads a random part of them. It continues after a
failure, and then exits with 1. It fails for everything that "restore --all" would miss, such as a volume
whose newest manifest is lost. Neither notices the loss of an older manifest.`

// percent is a flag value above 0 and up to 100, with or without a percent sign.
type percent float64

// String implements pflag.Value.
func (p *percent) String() string { return strconv.FormatFloat(float64(*p), 'f', -1, 64) }

// Type implements pflag.Value.
func (*percent) Type() string { return "percent" }

// Set implements pflag.Value.
func (p *percent) Set(text string) error {
	n, err := strconv.ParseFloat(strings.Trim(text, " %"), 64)
	*p = percent(n)
	if err != nil || !(n > 0 && n <= 100) {
		return errors.New("expected a percentage above 0 and up to 100, such as 5%")
	}
	return nil
}

func (a *app) verify() *cobra.Command {
	var all bool
	var sample percent
	c := a.withStore(&cobra.Command{
		Use: "verify NAME@SNAPSHOT s3://BUCKET/PREFIX", Short: "download an archive and check its SHA-256", Args: argsUnlessAll(&all), Long: verifyHelp,
		Example: "  strake archive verify train@monday s3://backup/cell1\n  strake archive verify --all --sample 5% s3://backup/cell1",
	}, func(c *cobra.Command, store *archive.Store, args []string) error {
		if all || sample > 0 {
			return a.verifyAll(c.Context(), store, a.scope(args), float64(sample))
		}
		r, err := withProgress(a, func(p archive.Progress) (archive.Result, error) {
			return store.Verify(c.Context(), a.FullName(args[0]), p)
		})
		if err != nil {
			return err
		}
		r.Name = nameFor(a.ConfinedTo(), r.Name)
		return a.Print(r, func(w io.Writer) {
			fmt.Fprintf(w, "%s is intact: %s of data\n", r.Name, sizeText(r.Content))
			printWarning(w, r)
		})
	})
	c.Flags().BoolVar(&all, "all", false, "check every archive in the store, or those of a volume or tenant")
	c.Flags().Var(&sample, "sample", "read only this share of the data, such as 5%")
	return c
}

func (a *app) verifyAll(ctx context.Context, store *archive.Store, pattern string, sample float64) error {
	defer limitMemory()()
	bars, verdict := &phases{app: a}, "is intact"
	if sample > 0 && sample < 100 {
		verdict = "has all its objects, and the sample is intact"
	}
	verified, failed := []archive.Result{}, failures{}
	err := store.VerifyAll(ctx, pattern, archive.VerifyOptions{Percent: sample, Progress: bars.update}, func(r archive.Result, err error) {
		r.Name = nameFor(a.ConfinedTo(), r.Name)
		if err != nil {
			failed.add(r.Name, err)
		} else {
			verified = append(verified, r)
		}
	})
	bars.finish()
	if len(verified)+len(failed) == 0 {
		return err
	}
	return cmp.Or(a.Print(map[string]any{"verified": verified, "failed": failed}, func(w io.Writer) {
		for _, r := range verified {
			fmt.Fprintf(w, "%s %s: read %s\n", r.Name, verdict, sizeText(r.Transferred))
		}
		for _, r := range verified {
			printWarning(w, r)
		}
		failed.print(w)
	}), err)
}
