package bench

import (
	"context"
	"fmt"
	"os"

	"strake/client"
	"strake/ctl/bench/cases"
	"strake/ctl/bench/worker"
	"strake/internal/errs"
)

const (
	readGen = 1
	// smallestWriteSet is the minimum working set of a writing client, in bytes.
	smallestWriteSet = 16 * cases.MiB
)

// jobs prepares the volumes of a case. It returns a job for each client, and a function to call after the run.
func (b *bench) jobs(ctx context.Context, c cases.Case) (jobs []*worker.Job, done func(context.Context) error, err error) {
	b.gen++
	done = func(context.Context) error { return nil }
	n := b.clientsOf(c)
	for i := range n {
		j := &worker.Job{Cell: b.target.address, Case: c, Size: b.readSet().size, Uncached: b.cold(c), Seed: b.Seed, Client: i, Clients: n, Seconds: b.Seconds, Least: (b.Least + n - 1) / n, Gen: readGen}
		if c.Write {
			j.Gen = b.gen + readGen
			j.Size = b.writeSet(n)
		}
		if j.Volume, err = b.volumeFor(ctx, c, i, j.Size); err != nil {
			return nil, nil, err
		}
		jobs = append(jobs, j)
	}
	if c.Write && !c.Random {
		done = func(ctx context.Context) error { return b.remove(ctx, jobs) }
	}
	return jobs, done, nil
}

// writeSet returns each writer's working set: half of the readers' working set, divided among the writers.
func (b *bench) writeSet(clients int) int64 {
	return max(smallestWriteSet, b.Size/2/int64(clients)/worker.BodyBytes*worker.BodyBytes)
}

// volumeFor returns the volume for one client of a case. All readers share one volume. Each writer has its
// own, because a volume allows only one writer. Random writes go to a volume that is already filled, and
// sequential writes to a new one.
func (b *bench) volumeFor(ctx context.Context, c cases.Case, i int, size int64) (string, error) {
	switch {
	case c.Cold:
		return b.readTag(ctx)
	case !c.Write:
		return b.readVolume(ctx)
	case !c.Random:
		name := fmt.Sprintf("%s-s%d-%d", b.volumeName(), i, b.gen)
		return name, b.create(ctx, name, size)
	}
	name := fmt.Sprintf("%s-w%d-%d", b.volumeName(), i, size/cases.MiB)
	return name, b.fill(ctx, name, size)
}

func (b *bench) volumeName() string {
	if b.Volume != "" {
		return b.Volume
	}
	return "bench"
}

// readVolume returns the volume that all readers share, and fills it on first use.
func (b *bench) readVolume(ctx context.Context) (string, error) {
	set := b.readSet()
	return set.name, b.fill(ctx, set.name, set.size)
}

// readTag returns a tag of the volume that all readers share, and creates the tag on first use.
func (b *bench) readTag(ctx context.Context) (string, error) {
	if b.tag != "" {
		return b.tag, nil
	}
	name, err := b.readVolume(ctx)
	if err != nil {
		return "", err
	}
	tag := fmt.Sprintf("%s@hotstart-%d", name, os.Getpid())
	if _, err := b.target.cell.CreateTags(ctx, tag); err != nil {
		return "", err
	}
	b.tag = tag
	return tag, nil
}

// fill creates a volume and writes its working set, unless it is already filled.
func (b *bench) fill(ctx context.Context, name string, size int64) error {
	if b.filled[name] {
		return nil
	}
	b.notify("write "+name, nil)
	if err := b.create(ctx, name, size); err != nil {
		return err
	}
	if err := b.prepare(ctx, worker.DoFill, name, size); err != nil {
		return errs.Wrap(err, "write volume %s", name)
	}
	b.filled[name] = true
	return nil
}

// prepare has a new worker fill or age a volume.
func (b *bench) prepare(ctx context.Context, do, volume string, size int64) error {
	h, err := b.launcher.Start()
	if err != nil {
		return err
	}
	defer h.Stop()
	j := worker.Job{Cell: b.target.address, Volume: volume, Size: size, Seed: b.Seed, Gen: readGen, Uncached: b.Cache == Cold}
	_, err = h.Do(ctx, worker.Request{Do: do, Job: &j})
	return err
}

// create creates a volume. An existing volume is used only if Overwrite is set, and is not removed at the end.
func (b *bench) create(ctx context.Context, name string, size int64) error {
	v, err := b.target.cell.CreateVolume(ctx, name, client.VolumeOptions{Size: size, K: b.K, M: b.M})
	switch {
	case err == nil:
		if b.target.localCluster == nil {
			b.created = append(b.created, name)
		}
	case errs.KindOf(err) == errs.AlreadyExists && b.Overwrite:
		if v, err = b.target.cell.Volume(ctx, name); err == nil && v.Size < size {
			err = errs.New(errs.OutOfRange, "bench", "volume %s has %d bytes, the working set %d", name, v.Size, size).WithHint("--size")
		}
	case errs.KindOf(err) == errs.AlreadyExists:
		err = errs.New(errs.AlreadyExists, "bench", "volume %s is there; what it holds would be overwritten", name).
			WithHint("name one that is not there, or add --yes")
	}
	if err == nil && b.info.K == 0 {
		b.info = v
	}
	return err
}

// remove removes the volumes of jobs, to free their space.
func (b *bench) remove(ctx context.Context, jobs []*worker.Job) error {
	for _, j := range jobs {
		if err := b.target.cell.RemoveVolume(ctx, j.Volume, true); err != nil {
			return err
		}
		for i, name := range b.created {
			if name == j.Volume {
				b.created = append(b.created[:i], b.created[i+1:]...)
				break
			}
		}
	}
	return nil
}
