package dcp

import (
	"context"
	"io"

	"golang.org/x/sync/errgroup"
)

// fileConcurrency lets other files be written while one is synced.
const fileConcurrency = 4

// WriteFiles writes an export in another format into dir, under the rules of [Export]. content is called
// concurrently, with the position of a name. No file has its name before all are durable, and the last one
// appears last. Errors: AlreadyExists, Busy, and those of content and the file system.
func WriteFiles(ctx context.Context, dir string, names []string, content func(ctx context.Context, i int, w io.Writer) error) error {
	d, err := openDirectory(dir, false)
	if err != nil {
		return err
	}
	defer d.close()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(fileConcurrency)
	for i, name := range names {
		group.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return d.write(name, func(w io.Writer) error { return content(ctx, i, w) })
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return d.complete(names[:len(names)-1], names[len(names)-1])
}
