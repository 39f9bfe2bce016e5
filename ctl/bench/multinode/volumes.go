package multinode

import (
	"context"
	"time"

	"strake/client"
	"strake/ctl/bench/cases"
	"strake/ctl/bench/worker"
	"strake/internal/layout"
)

// Blocks carry a generation, so that verification can distinguish a measured write from the earlier content.
const filledGen, writtenGen = 1, 2

const digestPoll = 200 * time.Millisecond

// prepare creates and fills this node's volumes for a case, and returns a job for each worker.
func (r *runner) prepare(ctx context.Context, c cases.Case, workers worker.Group) (jobs []*worker.Job, err error) {
	for i, w := range workers {
		j := &worker.Job{LoadConfig: true, Case: c, Size: r.Size, Seed: r.Seed, Client: i, Clients: r.Clients, Seconds: r.Seconds, Gen: filledGen}
		switch {
		case c.Write:
			j.Gen, j.Size = writtenGen, max(minSize, r.Size/int64(r.Clients)/worker.BodyBytes*worker.BodyBytes)
			j.Volume = r.group.DataVolume(r.group.Rank, 1+i)
			err = r.create(ctx, j.Volume, j.Size)
			if err == nil && c.Random {
				err = r.fill(ctx, w, j.Volume, j.Size)
			}
		case c.Name == cases.Hotstart:
			j.Volume, err = r.sharedTag(ctx, w)
		default:
			j.Volume, err = r.readVolume(ctx, w)
		}
		if err != nil {
			return nil, err
		}
		jobs = append(jobs, j)
	}
	return jobs, nil
}

// readVolume returns the volume that this node's clients read, and writes it the first time.
func (r *runner) readVolume(ctx context.Context, w *worker.Process) (string, error) {
	name := r.group.DataVolume(r.group.Rank, 0)
	if r.filled {
		return name, nil
	}
	r.filled = true
	if err := r.create(ctx, name, r.Size); err != nil {
		return "", err
	}
	return name, r.fill(ctx, w, name, r.Size)
}

// sharedTag returns the tag of a hot start, which rank 0 creates. Workers open it only after the barrier.
func (r *runner) sharedTag(ctx context.Context, w *worker.Process) (string, error) {
	tag := r.group.DataVolume(0, 0) + "@hotstart"
	if r.group.Rank != 0 || r.tagged {
		return tag, nil
	}
	r.tagged = true
	if _, err := r.readVolume(ctx, w); err != nil {
		return "", err
	}
	if _, err := r.cell.CreateTags(ctx, tag); err != nil {
		return "", err
	}
	return tag, r.awaitDigest(ctx, tag)
}

// awaitDigest waits until the cell has computed a new tag's digest. The reads for the digest would
// otherwise compete with the measurement.
func (r *runner) awaitDigest(ctx context.Context, tag string) error {
	r.progress("  waiting for the tag's digest")
	for {
		info, err := r.cell.Snapshot(ctx, tag)
		if err != nil || info.Ready {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(digestPoll):
		}
	}
}

// create creates a volume, and records the geometry that the cell gave it.
func (r *runner) create(ctx context.Context, name string, size int64) error {
	v, err := r.cell.CreateVolume(ctx, name, client.VolumeOptions{Size: size, K: r.K, M: r.M})
	r.report.Cell.K, r.report.Cell.M = v.K, v.M
	return err
}

func (r *runner) fill(ctx context.Context, w *worker.Process, name string, size int64) error {
	r.progress("  writing a working set of %s", layout.CoarseSizeText(float64(size)))
	job := worker.Job{LoadConfig: true, Volume: name, Size: size, Gen: filledGen, Uncached: true}
	_, err := w.Do(ctx, worker.Request{Do: worker.DoFill, Job: &job})
	return err
}

// removeWritten removes the volumes of a write case, so that their garbage does not burden the next case.
func (r *runner) removeWritten(ctx context.Context, jobs []*worker.Job) error {
	for _, j := range jobs {
		if !j.Case.Write {
			continue
		}
		if err := r.cell.RemoveVolume(ctx, j.Volume, true); err != nil {
			return err
		}
	}
	return nil
}
