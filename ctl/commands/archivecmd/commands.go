package archivecmd

import (
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"strake/client/archive"
	"strake/client/s3"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/membudget"
)

// memoryLimit keeps the garbage of a long transfer from doubling the memory of its buffers.
// With more than baseCores, the transfer borrows further buffers from the process's budget.
const (
	memoryLimit   = 420 << 20
	baseCores     = 4
	memoryPerCore = 128 << 20
)

type app struct{ *cli.App }

// Commands returns the package's top-level commands.
func Commands(shared *cli.App) []*cobra.Command {
	a := &app{shared}
	return []*cobra.Command{
		cli.Group("archive", "copy snapshots, tags and checkpoints to an S3 store and back", a.create(), a.list(), a.verify(), a.restore(), a.cat(), a.remove(), a.expire(), a.keygen()),
		cli.Group("policy", "have the cell snapshot, archive and evict by itself", a.policySet(), a.policyList(), a.policyRemove()),
		a.standbyCommand(),
		a.stage(),
	}
}

// withStore completes a command whose arguments include one S3 URL, in any position. run gets
// the store and the other arguments.
func (a *app) withStore(c *cobra.Command, run func(c *cobra.Command, store *archive.Store, args []string) error) *cobra.Command {
	var cfg s3.Config
	var keyFile string
	cli.S3Flags(c, &cfg)
	keyFlag(c, &keyFile)
	c.Flags().StringVar(&cfg.Encryption, "sse", "", "server-side encryption of what it writes: AES256, aws:kms or aws:kms:dsse (default: the profile's)")
	c.Flags().StringVar(&cfg.KMSKeyID, "sse-kms-key-id", "", "KMS key for that encryption (default: the profile's, or the bucket's)")
	c.RunE = func(c *cobra.Command, args []string) error {
		var urls, rest []string
		for _, arg := range args {
			if s3.IsURL(arg) {
				urls = append(urls, arg)
			} else {
				rest = append(rest, arg)
			}
		}
		if len(urls) != 1 {
			return cli.Usagef("expected one store, written as s3://BUCKET/PREFIX")
		}
		if err := checkKeyFlag(c, keyFile); err != nil {
			return err
		}
		store, err := archive.Open(urls[0], cfg)
		if err != nil {
			return cli.InvalidAsUsage(err)
		}
		defer store.Close()
		if keyFile != "" {
			if _, err := store.UseKeyFile(keyFile); err != nil {
				return cli.InvalidAsUsage(err)
			}
			a.checkKeyMode(keyFile)
		}
		return run(c, store, rest)
	}
	return c
}

// argsUnlessAll requires a name and a store as arguments. With --all, the name is optional.
func argsUnlessAll(all *bool) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if *all && len(args) < 2 {
			return nil // withStore reports a missing store
		}
		return cli.ExactArgs(2)(c, args)
	}
}

// scope returns the pattern for Store.List that an optional argument stands for.
func (a *app) scope(args []string) string {
	if tenant := a.ConfinedTo(); len(args) == 0 && tenant != "" {
		return tenant + "/"
	}
	return a.FullName(strings.Join(args, ""))
}

// failure is an archive for which --all has failed.
type failure struct {
	Name    string `json:"name"`
	Kind    string `json:"kind"` // the error's kind
	Message string `json:"message"`
	Hint    string `json:"hint"`
}

type failures []failure

func (list *failures) add(name string, err error) {
	*list = append(*list, failure{name, errs.KindOf(err).String(), err.Error(), errs.HintOf(err)})
}

func (list failures) print(w io.Writer) {
	for _, f := range list {
		cli.Hanging(w, "failed: ", f.Message)
		if f.Hint != "" {
			cli.Hanging(w, "  try: ", f.Hint)
		}
	}
}

// phases shows a progress bar for each phase of a transfer.
type phases struct {
	app   *app
	bar   *cli.Progress
	phase string
	done  int64
}

func (p *phases) update(phase string, done, total int64) {
	if phase != p.phase {
		p.finish()
		p.bar, p.phase, p.done = p.app.NewProgress(phase, total), phase, 0
	}
	p.bar.Add(max(done-p.done, 0))
	p.done = max(done, p.done)
}

func (p *phases) finish() {
	if p.bar != nil {
		p.bar.Finish()
	}
	p.bar, p.phase = nil, ""
}

// withProgress runs a transfer with progress bars, and with Go's memory limit set from memoryLimit.
func withProgress[R any](a *app, transfer func(archive.Progress) (R, error)) (R, error) {
	p := &phases{app: a}
	defer p.finish()
	defer limitMemory()()
	return transfer(p.update)
}

func limitMemory() (undo func()) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return func() {}
	}
	furtherCores := int64(max(0, runtime.GOMAXPROCS(0)-baseCores))
	previous := debug.SetMemoryLimit(memoryLimit + min(membudget.Process().Free(), furtherCores*memoryPerCore))
	return func() { debug.SetMemoryLimit(previous) }
}

func sizeText(n int64) string { return layout.SizeText(uint64(n)) }

// qualified adds the tenant to a name from a result. Results omit only the default tenant.
func qualified(name string) string {
	if strings.Contains(name, "/") {
		return name
	}
	return layout.DefaultTenant + "/" + name
}

func printWarning(w io.Writer, r archive.Result) {
	if r.Warning != "" {
		cli.PrintWarnings(w, []string{r.Warning})
	}
}
