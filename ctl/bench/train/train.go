package train

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/client/dataset"
	"strake/internal/errs"
)

const (
	datasetName = "bench-train@v1"
	// maxRanks bounds the accelerators, and the ranks of a checkpoint.
	maxRanks = 256
	mib      = 1 << 20
)

// Cell is a running cell that the benchmark may fill with data.
type Cell struct {
	Address string
	// Evict drops the cell's files from the page cache.
	Evict func() error
	// DeviceBytes returns how much its chunk servers have read from block devices.
	DeviceBytes func() uint64
	// Inference, if set, prepares an inference client in another process, where it does not wait
	// behind the job's goroutines. The function that it returns must be called once: it reads
	// until done is closed, and returns the p99 latency in microseconds.
	Inference func(context.Context) (run func(done <-chan struct{}) (float64, error), err error)
}

// Options describe a run.
type Options struct {
	Model    string
	Ranks    int     // accelerators, or writers of a checkpoint
	Size     int64   // size of the dataset or the checkpoint, in bytes
	Seconds  float64 // a phase repeats whole epochs until this many seconds have passed
	Progress func(phase string)
}

// Check refuses options that cannot be measured, with InvalidArgument.
func (o Options) Check() error {
	if o.Ranks < 1 || o.Ranks > maxRanks {
		return errs.New(errs.InvalidArgument, "bench", "%d accelerators or ranks: must be from 1 to %d", o.Ranks, maxRanks)
	}
	_, err := findModel(o.Model)
	return err
}

// Result is the output of `strake bench train`.
type Result struct {
	Model        string  `json:"model"`
	Accelerators int     `json:"accelerators"`
	Files        int     `json:"files"`
	FileBytes    int64   `json:"file_bytes"` // mean file size
	BatchFiles   int     `json:"batch_files"`
	ComputeS     float64 `json:"compute_s"` // compute time of one step
	Uncached     float64 `json:"uncached_mib_per_s"`
	Demand       float64 `json:"demand_mib_per_s"`
	// DeviceBytes is what the devices read for each byte of training data. It is about 1 if
	// the caches were cold.
	DeviceBytes float64 `json:"device_bytes_per_byte"`

	AUAlone     float64 `json:"au_alone"`
	AUMixed     float64 `json:"au_mixed"`
	StallS      float64 `json:"stall_s"` // total of the alone and mixed phases
	StallAloneS float64 `json:"stall_alone_s"`
	StallMixedS float64 `json:"stall_mixed_s"`

	Checkpoint     float64 `json:"checkpoint_mib_per_s"` // throughput while a save was running
	InferenceP99US float64 `json:"inference_p99_us"`
	// InferenceAloneP99US is measured with nothing else running, just before the mixed phase.
	InferenceAloneP99US float64 `json:"inference_alone_p99_us"`
}

// Text writes the result in human-readable form.
func (r *Result) Text(w io.Writer) {
	fmt.Fprintf(w, "%s: %d files of about %.1f MiB, batches of %d, accelerators: %d\n", r.Model, r.Files, float64(r.FileBytes)/mib, r.BatchFiles, r.Accelerators)
	fmt.Fprintf(w, "uncached reads  %.0f MiB/s, %.2f bytes from the devices for each byte\n", r.Uncached, r.DeviceBytes)
	fmt.Fprintf(w, "demand          %.0f MiB/s, %.1f ms of compute for each step\n", r.Demand, r.ComputeS*1000)
	fmt.Fprintf(w, "alone           utilization %.1f%%, stalled %.2f s\n", r.AUAlone*100, r.StallAloneS)
	fmt.Fprintf(w, "mixed           utilization %.1f%%, stalled %.2f s; checkpoints %.0f MiB/s, inference p99 %.0f us (%.0f us alone)\n",
		r.AUMixed*100, r.StallMixedS, r.Checkpoint, r.InferenceP99US, r.InferenceAloneP99US)
}

// job is a training job with its dataset.
type job struct {
	Options
	cell   Cell
	loop   loop
	files  int
	epochs uint64 // epochs run so far
}

// Run imports a dataset and trains on it: without computing, to find the uncached read rate,
// then alone, and then beside checkpoints and inference reads. It also measures those reads alone.
func Run(ctx context.Context, cell Cell, o Options) (*Result, error) {
	m, err := findModel(o.Model)
	if err != nil {
		return nil, err
	}
	sizes := m.fit(o.Size, o.Ranks)
	conn, err := client.Dial(ctx, client.Config{Addresses: cell.Address})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	o.Progress("importing the dataset")
	volume, data, err := importDataset(ctx, conn, sizes)
	if err != nil {
		return nil, err
	}
	defer volume.Close()
	j := &job{Options: o, cell: cell, files: len(sizes), loop: loop{accelerators: o.Ranks, workers: m.workers, batch: m.batch}}
	j.loop.read = fileReader(data, o.Ranks*m.workers, slices.Max(sizes))
	r := &Result{Model: m.name, Accelerators: o.Ranks, Files: len(sizes), FileBytes: m.fileBytes, BatchFiles: m.batch}
	return r, j.measure(ctx, r, float64(data.Info().Bytes))
}

func importDataset(ctx context.Context, conn *client.Cell, sizes []int64) (*client.Volume, *dataset.Dataset, error) {
	from, to := io.Pipe()
	defer from.Close()
	go func() { to.CloseWithError(writeTar(to, sizes)) }()
	if _, err := dataset.Import(ctx, conn, datasetName, dataset.ImportOptions{}, dataset.Tar("generated files", from)); err != nil {
		return nil, nil, err
	}
	volume, err := conn.Open(ctx, datasetName, client.OpenOptions{Class: "training"})
	if err != nil {
		return nil, nil, err
	}
	data, err := dataset.Open(ctx, volume, dataset.Options{Name: datasetName})
	return volume, data, err
}

// fileReader reads each file into its worker's buffer.
func fileReader(data *dataset.Dataset, workers int, largest int64) func(context.Context, int, int) error {
	buffers := make([][]byte, workers)
	for i := range buffers {
		buffers[i] = make([]byte, largest)
	}
	return func(ctx context.Context, worker, file int) error {
		entry, err := data.File(ctx, int64(file))
		if err != nil {
			return err
		}
		return data.ReadFiles(ctx, []dataset.Entry{entry}, buffers[worker:worker+1])
	}
}

func (j *job) measure(ctx context.Context, r *Result, epochBytes float64) error {
	before := j.cell.DeviceBytes()
	uncached, err := j.phase(ctx, "measuring uncached reads")
	if err != nil {
		return err
	}
	bytes := epochBytes * float64(j.epochs)
	r.Uncached, r.DeviceBytes = bytes/mib/uncached.elapsed.Seconds(), float64(j.cell.DeviceBytes()-before)/bytes
	r.Demand = r.Uncached / 2
	r.ComputeS = epochBytes / mib / r.Demand / float64(j.files/(j.Ranks*j.loop.batch))
	j.loop.compute = time.Duration(r.ComputeS * float64(time.Second))
	alone, err := j.phase(ctx, "training alone")
	if err != nil {
		return err
	}
	r.InferenceAloneP99US, err = j.inferenceAlone(ctx, int64(epochBytes))
	if err != nil {
		return err
	}
	var mixed timing
	done := make(chan struct{})
	group, ctx := errgroup.WithContext(ctx)
	serve, err := j.inference(ctx, int64(epochBytes))
	if err != nil {
		return err
	}
	group.Go(func() (err error) { r.Checkpoint, err = saveRepeatedly(ctx, j.cell, j.Size/4, done); return err })
	group.Go(func() (err error) { r.InferenceP99US, err = serve(done); return err })
	group.Go(func() (err error) {
		defer close(done)
		mixed, err = j.phase(ctx, "training beside checkpoints and inference")
		return err
	})
	if err := group.Wait(); err != nil {
		return err
	}
	r.AUAlone, r.AUMixed = alone.utilization(), mixed.utilization()
	r.StallAloneS, r.StallMixedS, r.StallS = alone.stall.Seconds(), mixed.stall.Seconds(), (alone.stall + mixed.stall).Seconds()
	return nil
}

// inference prepares an inference client, as Cell.Inference does. stored is the size of the dataset.
func (j *job) inference(ctx context.Context, stored int64) (run func(done <-chan struct{}) (float64, error), err error) {
	if j.cell.Inference != nil {
		return j.cell.Inference(ctx)
	}
	return func(done <-chan struct{}) (float64, error) { return serveInference(ctx, j.cell, stored, done) }, nil
}

// inferenceAlone returns the p99 latency of inference in an idle cell, in microseconds.
func (j *job) inferenceAlone(ctx context.Context, stored int64) (float64, error) {
	j.Progress("inference alone")
	serve, err := j.inference(ctx, stored)
	if err != nil {
		return 0, err
	}
	window, cancel := context.WithTimeout(ctx, min(time.Duration(j.Seconds*float64(time.Second)), maxInferenceOnlyTime))
	defer cancel()
	return serve(window.Done())
}

// phase runs whole epochs, each with cold caches and in a new order.
func (j *job) phase(ctx context.Context, name string) (total timing, err error) {
	j.Progress(name)
	for total.elapsed.Seconds() < j.Seconds {
		if err := j.cell.Evict(); err != nil {
			return total, err
		}
		j.epochs++
		t, err := j.loop.epoch(ctx, rand.New(rand.NewPCG(j.epochs, 0)).Perm(j.files))
		if err != nil {
			return total, err
		}
		total.add(t)
	}
	return total, nil
}
