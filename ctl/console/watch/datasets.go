package watch

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/client/dataset"
	"strake/internal/errs"
)

const (
	// recheckAfter is how long a volume's tags are assumed to be unchanged as long as their count stays the same.
	recheckAfter = time.Minute
	checksAtOnce = 8
	// scanWait is how long a page waits for a scan. After that no new check starts, but those in progress
	// finish.
	scanWait = 500 * time.Millisecond
)

// Dataset is a volume whose newest tag holds a dataset.
type Dataset struct {
	Volume   string
	Versions int
	Newest   client.SnapshotInfo
	Info     dataset.Info // of Newest; zero if it is evicted or Err is set
	Err      error        // the tag could not be read, so it may not be a dataset
}

// catalog remembers which volumes are datasets. The metadata service does not record this; only a tag's
// last block shows it. Tags are therefore read on demand, and each only once.
type catalog struct {
	scanning chan struct{} // holds a token during a scan

	mu      sync.Mutex
	checked map[volumeKey]checked // guarded by mu
}

type volumeKey struct {
	cell string
	id   uint64
}

// checked is the result of checking one volume.
type checked struct {
	Dataset
	listed    bool // it is a dataset, or may be one
	snapshots uint64
	at        time.Time
}

// Datasets returns the datasets in name order, and the number of volumes that it had no time
// to check. The next call continues with those.
func (w *Watcher) Datasets(ctx context.Context) (list []Dataset, unchecked int) {
	s := w.State()
	if cell := w.cell.Load(); cell != nil {
		w.catalog.scan(ctx, cell, s.Volumes.Value)
	}
	known := w.catalog.retain(s.Status.Value.Cell, s.Volumes.Value)
	for _, v := range s.Volumes.Value {
		switch c, ok := known[v.ID]; {
		case v.Snapshots > 0 && !ok:
			unchecked++
		case c.listed:
			list = append(list, c.Dataset)
		}
	}
	return list, unchecked
}

// retain keeps only the results for the given volumes that have snapshots, and returns those results by
// volume ID.
func (c *catalog) retain(cell string, volumes []client.VolumeInfo) map[uint64]checked {
	c.mu.Lock()
	defer c.mu.Unlock()
	byID, kept := map[uint64]checked{}, map[volumeKey]checked{}
	for _, v := range volumes {
		key := volumeKey{cell, v.ID}
		if old, ok := c.checked[key]; ok && v.Snapshots > 0 {
			byID[v.ID], kept[key] = old, old
		}
	}
	c.checked = kept
	return byID
}

// scan checks the volumes that are new or have changed, and then those that are due. It
// leaves the work to another scan if one is running.
func (c *catalog) scan(ctx context.Context, cell *client.Cell, volumes []client.VolumeInfo) {
	select {
	case c.scanning <- struct{}{}:
		defer func() { <-c.scanning }()
	default:
		return
	}
	began, id, known := time.Now(), cell.ID(), c.retain(cell.ID(), volumes)
	var changed, due []client.VolumeInfo
	for _, v := range volumes {
		if old := known[v.ID]; old.snapshots != v.Snapshots {
			changed = append(changed, v)
		} else if v.Snapshots > 0 && began.Sub(old.at) > recheckAfter {
			due = append(due, v)
		}
	}
	var checks errgroup.Group
	checks.SetLimit(checksAtOnce)
	for _, v := range append(changed, due...) {
		if time.Since(began) > scanWait {
			break
		}
		checks.Go(func() error {
			if result := check(ctx, cell, v, known[v.ID]); ctx.Err() == nil {
				c.mu.Lock()
				defer c.mu.Unlock()
				c.checked[volumeKey{id, v.ID}] = result
			}
			return nil
		})
	}
	_ = checks.Wait() // each result holds its own error
}

// check finds a volume's newest tag, and reads it unless old already describes that tag.
func check(ctx context.Context, cell *client.Cell, v client.VolumeInfo, old checked) checked {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	c := checked{Dataset: Dataset{Volume: v.Name}, snapshots: v.Snapshots, at: time.Now()}
	c.Newest, c.Versions, c.Err = newestTag(ctx, cell, v.Name)
	switch {
	case c.Err != nil:
		c.listed = true
	case c.Versions == 0:
	case c.Newest.ID == old.Newest.ID && old.Err == nil && old.Newest.Evicted == nil:
		c.Info, c.listed = old.Info, old.listed
	case c.Newest.Evicted != nil: // opening it would stage it
		c.listed = true
	default:
		c.Info, c.Err = readInfo(ctx, cell, c.Newest.Name)
		c.listed = errs.KindOf(c.Err) != errs.InvalidArgument
		if !c.listed {
			c.Err = nil
		}
	}
	return c
}

func newestTag(ctx context.Context, cell *client.Cell, volume string) (newest client.SnapshotInfo, count int, _ error) {
	for after := uint64(0); ; {
		tags, next, err := cell.Snapshots(ctx, volume, after, 0, true)
		if len(tags) > 0 {
			newest, count = tags[len(tags)-1], count+len(tags)
		}
		after = next
		if err != nil || next == 0 {
			return newest, count, err
		}
	}
}

// readInfo reads a dataset's totals. It returns InvalidArgument if the tag is not a dataset.
func readInfo(ctx context.Context, cell *client.Cell, tag string) (dataset.Info, error) {
	v, err := cell.Open(ctx, tag, client.OpenOptions{Class: "background"})
	if err != nil {
		return dataset.Info{}, err
	}
	defer v.Close() // it is read-only
	d, err := dataset.Open(ctx, v, dataset.Options{Name: tag})
	if err != nil {
		return dataset.Info{}, err
	}
	return d.Info(), nil
}
