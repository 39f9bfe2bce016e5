package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"text/tabwriter"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/ctl/bench/train"
	"strake/internal/errs"
	"strake/internal/layout"
)

const (
	name = "kv"
	// threads is how many objects a node stores at once, and batch how many it looks up.
	threads, batch = 4, 128
	maxNodes       = 16
	minObjects     = 8
	maxObject      = 256 << 20
	mib            = 1 << 20
)

// Options describe a run.
type Options struct {
	Binary   string // the strake command
	Nodes    int
	Objects  []int64 // sizes, in bytes
	Size     int64   // written for each object size; the cache holds three quarters of it
	Buffered bool    // without O_DIRECT
	Progress func(phase string)
}

// Check validates the options.
func (o Options) Check() error {
	const op = "bench kv"
	if o.Nodes < 2 || o.Nodes > maxNodes {
		return errs.New(errs.InvalidArgument, op, "%d nodes", o.Nodes).WithHint("use 2 to %d", maxNodes)
	}
	for _, n := range o.Objects {
		if n <= 0 || n > maxObject || n%layout.BlockSize != 0 {
			return errs.New(errs.InvalidArgument, op, "objects of %d bytes", n).WithHint("use a multiple of 4KiB, up to %s", layout.SizeText(maxObject))
		}
		if o.Size/n < minObjects {
			return errs.New(errs.InvalidArgument, op, "%s holds fewer than %d objects of %s", layout.SizeText(uint64(o.Size)), minObjects, layout.SizeText(uint64(n))).WithHint("raise --size")
		}
	}
	return nil
}

// Case is the result for one object size.
type Case struct {
	ObjectBytes   int64   `json:"object_bytes"`
	Objects       int     `json:"objects"`
	Hits          int     `json:"hits"` // the others were evicted
	StoreMiBPerS  float64 `json:"store_mib_per_s"`
	LookupsPerS   float64 `json:"lookups_per_s"`
	LoadP50Us     float64 `json:"load_p50_us"` // one at a time, from open to close
	LoadP99Us     float64 `json:"load_p99_us"`
	VolumeP50Us   float64 `json:"volume_p50_us"` // a read of the same size through the Go client
	RatioToVolume float64 `json:"ratio_to_volume"`
}

// Result is the result of Run.
type Result struct {
	Nodes  int    `json:"nodes"`
	Direct bool   `json:"direct"`
	Cases  []Case `json:"cases"`
}

// Text prints a table.
func (r Result) Text(w io.Writer) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "OBJECT\tKEPT\tSTORE\tLOOKUPS\tLOAD P50\tLOAD P99\tVOLUME P50\tRATIO")
	for _, c := range r.Cases {
		fmt.Fprintf(t, "%s\t%d of %d\t%.0f MiB/s\t%.0f/s\t%.1f ms\t%.1f ms\t%.1f ms\t%.2f\n", layout.SizeText(uint64(c.ObjectBytes)), c.Hits, c.Objects,
			c.StoreMiBPerS, c.LookupsPerS, c.LoadP50Us/1e3, c.LoadP99Us/1e3, c.VolumeP50Us/1e3, c.RatioToVolume)
	}
	_ = t.Flush() // errors are ignored, as for the other writes
}

type run struct {
	Options
	servers train.Cell
	mounts  []string
	volume  *client.Volume
}

// Run measures in a cell that has no volumes.
func Run(ctx context.Context, servers train.Cell, o Options) (result Result, err error) {
	cell, err := client.Dial(ctx, client.Config{Addresses: servers.Address})
	if err != nil {
		return result, err
	}
	defer cell.Abandon()
	r := &run{Options: o, servers: servers}
	if _, err := cell.CreateFileSystem(ctx, name, client.FileSystemOptions{Size: o.Size / 4 * 3, Cache: true, Class: "inference"}); err != nil {
		return result, err
	}
	for range o.Nodes {
		dir, unmount, err := mount(ctx, o.Binary, servers.Address)
		if err != nil {
			return result, err
		}
		defer unmount()
		r.mounts = append(r.mounts, dir)
	}
	o.Progress("writing the baseline's volume")
	if r.volume, err = fillVolume(ctx, cell, o.Size); err != nil {
		return result, err
	}
	result = Result{Nodes: o.Nodes, Direct: !o.Buffered}
	for _, size := range o.Objects {
		o.Progress("objects of " + layout.SizeText(uint64(size)))
		c := Case{ObjectBytes: size, Objects: int(o.Size / size)}
		for _, phase := range []func(context.Context, *Case) error{r.storeAll, r.lookUpAll, r.loadAll} {
			if err := phase(ctx, &c); err != nil {
				return result, errs.Wrap(err, "bench kv")
			}
		}
		result.Cases = append(result.Cases, c)
	}
	return result, nil
}

func fillVolume(ctx context.Context, cell *client.Cell, size int64) (*client.Volume, error) {
	if _, err := cell.CreateVolume(ctx, "baseline", client.VolumeOptions{Size: size, Class: "inference"}); err != nil {
		return nil, err
	}
	v, err := cell.Open(ctx, "baseline", client.OpenOptions{Write: true})
	data := content(4 * mib)
	for at := int64(0); err == nil && at < size; at += int64(len(data)) {
		_, err = v.WriteAtContext(ctx, data[:min(int64(len(data)), size-at)], at)
	}
	if err != nil {
		return nil, err
	}
	if err := v.CloseContext(ctx); err != nil {
		return nil, err
	}
	return cell.Open(ctx, "baseline", client.OpenOptions{})
}

// object returns object i as seen from the node that is after positions past the object's writer.
func (r *run) object(c *Case, i, after int) object {
	return object{dir: r.mounts[(i+after)%r.Nodes], key: uint64(c.ObjectBytes)<<20 + uint64(i), direct: !r.Buffered}
}

// each calls f for each of n objects, on atOnce workers, and returns how long that took in seconds.
func each(ctx context.Context, n, atOnce int, f func(worker, i int) error) (float64, error) {
	group, ctx := errgroup.WithContext(ctx)
	began := time.Now()
	for worker := range atOnce {
		group.Go(func() (err error) {
			for i := worker; i < n && err == nil; i += atOnce {
				err = cmp.Or(ctx.Err(), f(worker, i))
			}
			return err
		})
	}
	err := group.Wait()
	return time.Since(began).Seconds(), err
}

func (r *run) storeAll(ctx context.Context, c *Case) error {
	buffers := make([][]byte, min(c.Objects, threads*r.Nodes))
	for i := range buffers {
		buffers[i] = content(c.ObjectBytes)
	}
	took, err := each(ctx, c.Objects, len(buffers), func(worker, i int) error { return r.object(c, i, 0).store(buffers[worker]) })
	c.StoreMiBPerS = float64(int64(c.Objects)*c.ObjectBytes) / mib / took
	return err
}

func (r *run) lookUpAll(ctx context.Context, c *Case) error {
	const lookups = 32 * batch
	took, err := each(ctx, lookups, batch, func(_, i int) error {
		_, err := r.object(c, i%c.Objects, 1).exists()
		return err
	})
	c.LookupsPerS = lookups / took
	return err
}

// loadAll alternates between reading an object and reading the baseline's volume, so that a noisy machine
// slows both.
func (r *run) loadAll(ctx context.Context, c *Case) error {
	if err := r.servers.Evict(); err != nil {
		return err
	}
	buf, want := content(c.ObjectBytes), content(c.ObjectBytes)
	var loads, baseline []float64
	for i := c.Objects - 1; i >= 0; i-- { // backwards, so that the volume's client does not read ahead
		o, began := r.object(c, i, 1), time.Now()
		err := o.load(buf)
		took := time.Since(began)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err = cmp.Or(err, o.verify(buf, want)); err != nil {
			return err
		}
		began = time.Now()
		if _, err := r.volume.ReadAtContext(ctx, buf, int64(i)*c.ObjectBytes); err != nil {
			return err
		}
		loads, baseline = append(loads, float64(took.Microseconds())), append(baseline, float64(time.Since(began).Microseconds()))
	}
	c.Hits = len(loads)
	if c.Hits == 0 {
		return errs.New(errs.Internal, "", "the cache has kept no object")
	}
	slices.Sort(loads)
	slices.Sort(baseline)
	c.LoadP50Us, c.LoadP99Us, c.VolumeP50Us = loads[c.Hits/2], loads[c.Hits*99/100], baseline[c.Hits/2]
	c.RatioToVolume = c.LoadP50Us / c.VolumeP50Us
	return nil
}
