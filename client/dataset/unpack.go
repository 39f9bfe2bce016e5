package dataset

import (
	"context"
	"time"

	"strake/client/dataset/internal/index"
	"strake/client/dataset/internal/packed"
	"strake/internal/errs"
)

// This file queues the files that an import decompresses or converts, so that several are unpacked at once.

const (
	// parallelUnpacks is how many files are unpacked at once. It is a constant because it affects
	// where the files go, and so the version's digest.
	parallelUnpacks = 8
	// parallelLargeUnpacks takes its place if each file may need 2 GiB of memory.
	parallelLargeUnpacks = 2
	// spoolBytes limits the temporary space for each of those files.
	spoolBytes = 512 << 20
	// unpackReportEvery is how often an import reports on a file that it is waiting for.
	unpackReportEvery = 5 * time.Second
)

// unpacking is a file that is queued to be stored in another form.
type unpacking struct {
	item
	stored  string // its name in the dataset
	verb    string // what is done to it, for errors
	count   *int64 // the field of the result that counts such files
	content *packed.Unpacked
}

// enqueue adds a file to the queue, and stores the oldest if the queue is then full.
func (im *importer) enqueue(ctx context.Context, u unpacking) error {
	im.unpacking = append(im.unpacking, u)
	if im.o.LargeWindow {
		return im.storeUnpacked(ctx, parallelLargeUnpacks-1)
	}
	return im.storeUnpacked(ctx, parallelUnpacks-1)
}

// storeUnpacked stores the oldest files of the queue, until only keep are left.
func (im *importer) storeUnpacked(ctx context.Context, keep int) error {
	for len(im.unpacking) > keep {
		oldest := im.unpacking[0]
		im.unpacking = im.unpacking[1:]
		if err := im.store(ctx, oldest); err != nil {
			return err
		}
	}
	return nil
}

func (im *importer) store(ctx context.Context, u unpacking) error {
	defer u.content.Close()
	im.awaitSize(u)
	stream, err := u.content.Open(ctx)
	if err != nil {
		return im.refused.add(errs.Wrap(err, "%s %s", u.verb, quote(u.name)))
	}
	*u.count++
	return im.record(ctx, item{name: u.stored, Value: index.Value{Mode: u.Mode, Time: u.Time, Size: u.content.Size()}, stream: stream})
}

// awaitSize waits until a file's size is known. Nothing is copied meanwhile, so it reports on that file instead.
func (im *importer) awaitSize(u unpacking) {
	ticker := time.NewTicker(unpackReportEvery)
	defer ticker.Stop()
	for {
		select {
		case <-u.content.Measured():
			return
		case <-ticker.C:
			if im.o.Unpacking != nil {
				im.o.Unpacking(u.name, u.content.Size())
			}
		}
	}
}
