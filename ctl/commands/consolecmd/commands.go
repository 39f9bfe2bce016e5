package consolecmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/ctl/console"
)

const (
	minInterval = time.Second
	maxInterval = time.Minute
	// stopTimeout covers ending the session with a cell that is down.
	stopTimeout = 5 * time.Second
)

// Commands returns the command `strake console`.
func Commands(a *cli.App) []*cobra.Command {
	cfg := console.Config{Version: a.Program.Version}
	var files secretFiles
	c := &cobra.Command{
		Use: "console", Short: "serve a read-only web console for the cell", Args: cli.ExactArgs(0),
		Long: `Serve a read-only web console until Ctrl-C: health, topology, throughput and latency, objectives,
jobs, volumes, datasets, repair and events. Every visitor sees what the console's credentials may
see. It starts and keeps running while the cell is down.

In a cell with TLS, it answers only to its own user and root, unless it has a --password-file.
To listen beyond loopback, it needs --tls-cert, --tls-key and --password-file.

Throughput is measured at the chunk servers, so it includes parity and hits in their read
caches. The charts of p99 leave out the network and those hits, and can be up to 1.5 times
too high, because they come from a histogram. History covers up to an hour, and starts when
the console does. Times are in this machine's time zone.`,
		Example: "  strake console\n  strake console --listen :7480 --tls-cert console.crt --tls-key console.key --password-file password",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cfg.Interval < minInterval || cfg.Interval > maxInterval {
				return cli.Usagef("--interval %v: must be from %v to %v", cfg.Interval, minInterval, maxInterval)
			}
			if err := files.load(a, &cfg); err != nil {
				return err
			}
			return serve(cmd.Context(), a, cfg)
		},
	}
	f := c.Flags()
	f.StringVar(&cfg.Listen, "listen", console.DefaultAddress, "address to serve the console at")
	f.DurationVar(&cfg.Interval, "interval", 5*time.Second, "time between polls of the cell")
	f.StringVar(&files.cert, "tls-cert", "", "PEM file with the certificate chain for HTTPS")
	f.StringVar(&files.key, "tls-key", "", "PEM file with the certificate's private key")
	f.StringVar(&files.password, "password-file", "", fmt.Sprintf("file with the password that visitors log in with, at least %d characters", minPassword))
	return []*cobra.Command{c}
}

func serve(ctx context.Context, a *cli.App, cfg console.Config) (err error) {
	a.SetStopTimeout(stopTimeout)
	if err := a.ChooseCell(ctx); err != nil {
		return err
	}
	cfg.Cell, cfg.Logger = a.ClientConfig(), a.Logger()
	if cfg.Cell.Credentials, err = client.LoadCredentials(cfg.Cell.CredentialsDir); err != nil {
		return err
	}
	c, err := console.Start(ctx, cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	err = a.Print(map[string]string{"console": c.URL(), "cell": cfg.Cell.Addresses}, func(w io.Writer) {
		fmt.Fprintf(w, "the console for the cell at %s is at %s\nCtrl-C stops it\n", cfg.Cell.Addresses, c.URL())
	})
	if err == nil {
		<-ctx.Done()
	}
	return err
}
