package datasetcmd

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/dataset"
	"strake/ctl/cli"
	"strake/internal/layout"
)

// indexCacheBytes is enough for commands, which read the index in order or leave
// caching to the kernel.
const indexCacheBytes = 64 << 20

type app struct{ *cli.App }

// Commands returns the package's top-level commands.
func Commands(shared *cli.App) []*cobra.Command {
	a := &app{shared}
	return []*cobra.Command{
		cli.Group("dataset", "import and read versioned trees of files",
			a.importCommand(), a.listCommand(), a.showCommand(), a.catCommand(), a.diffCommand(), a.verifyCommand(), a.removeCommand()),
		a.mountCommand(),
		a.remountCommand(),
	}
}

// splitName splits [strake://][tenant/]volume@tag[/path].
func splitName(arg string) (name, path string, _ error) {
	volume, rest, found := strings.Cut(strings.TrimPrefix(arg, "strake://"), "@")
	if !found {
		example := cmp.Or(layout.SuggestName(arg), "imagenet")
		if !strings.Contains(example, "@") {
			example += "@v1"
		}
		return "", "", cli.Usagef("%q has no tag: name a dataset as NAME@TAG, such as %s", arg, example)
	}
	tag, path, _ := strings.Cut(rest, "/")
	name = volume + "@" + tag
	if _, err := layout.ParseVolumeName(name); err != nil {
		return "", "", cli.Usage(err)
	}
	return name, path, nil
}

// wholeName is splitName for a command that takes no path.
func wholeName(arg string) (string, error) {
	name, path, err := splitName(arg)
	if path != "" {
		return "", cli.Usagef("%q names a path, but this command takes a whole dataset: %s", arg, name)
	}
	return name, err
}

// baseName is wholeName for the base of an import into target. A bare word may be meant as a tag of that dataset.
func baseName(arg, target string) (string, error) {
	volume, _, _ := strings.Cut(target, "@")
	if _, err := layout.ParseVolumeName(volume + "@" + arg); err == nil && arg != volume {
		return "", cli.Usagef("--base takes NAME@TAG, such as %s@%s", volume, arg)
	}
	return wholeName(arg)
}

// nameAndPath takes the path from the name, or from the argument after it.
func nameAndPath(args []string) (name, path string, err error) {
	if len(args) < 1 || len(args) > 2 {
		return "", "", cli.Usagef("expected NAME@TAG and at most one PATH, got %d arguments", len(args))
	}
	name, path, err = splitName(args[0])
	if len(args) == 2 {
		path = strings.TrimPrefix(path+"/"+args[1], "/")
	}
	return name, path, err
}

// withDataset opens a dataset directly in the cell and runs f.
func (a *app) withDataset(ctx context.Context, name, class string, f func(context.Context, *client.Cell, *dataset.Dataset) error) error {
	return a.withDatasetVolume(ctx, name, class, func(ctx context.Context, cell *client.Cell, _ *client.Volume, d *dataset.Dataset) error {
		return f(ctx, cell, d)
	})
}

func (a *app) withDatasetVolume(ctx context.Context, name, class string, f func(context.Context, *client.Cell, *client.Volume, *dataset.Dataset) error) error {
	volume, _, _ := strings.Cut(name, "@")
	return a.WithVolume(ctx, "open dataset", volume, func(ctx context.Context, cell *client.Cell) error {
		vol, err := cell.Open(ctx, name, client.OpenOptions{Class: class})
		if err != nil {
			return err
		}
		defer a.Release(ctx, vol.Close)
		d, err := dataset.Open(ctx, vol, dataset.Options{Name: name, CacheBytes: indexCacheBytes})
		if err != nil {
			return err
		}
		return f(ctx, cell, vol, d)
	})
}

func sizeText(n int64) string { return layout.SizeText(uint64(n)) }
