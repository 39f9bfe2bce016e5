package train

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/client/checkpoint"
	"strake/internal/errs"
)

const (
	runName = "bench"
	// tensorBytes is the size of each write and read.
	tensorBytes = 4 * mib
	// tensorsInFlight is how many of them each rank has in flight.
	tensorsInFlight = 4
)

// state is the data that the ranks save. Each rank saves the same number of copies of one tensor.
type state struct {
	ranks, tensors int
	tensor         []byte
}

func newState(ranks int, size int64) *state {
	s := &state{ranks: ranks, tensors: max(1, int(size/tensorBytes)/ranks), tensor: make([]byte, tensorBytes)}
	rand.NewChaCha8([32]byte{}).Read(s.tensor)
	return s
}

func (s *state) rankBytes() int64 { return int64(s.tensors) * tensorBytes }
func (s *state) size() int64      { return int64(s.ranks) * s.rankBytes() }

// parallel calls f concurrently for 0 to n-1.
func parallel(n int, f func(i int) error) error {
	var group errgroup.Group
	for i := range n {
		group.Go(func() error { return f(i) })
	}
	return group.Wait()
}

// save writes and publishes a step, and removes the previous step.
func (s *state) save(ctx context.Context, conn *client.Cell, step int64) error {
	save, err := checkpoint.Begin(ctx, conn, runName, step)
	if err != nil {
		return err
	}
	defer save.Close(ctx)
	if err := parallel(s.ranks, func(rank int) error { return s.saveRank(ctx, conn, save.ID(), rank) }); err != nil {
		return err
	}
	if _, err := save.Commit(ctx, slices.Repeat([]int64{s.rankBytes()}, s.ranks), nil); err != nil {
		return err
	}
	_, err = checkpoint.Prune(ctx, conn, runName, 1)
	return err
}

func (s *state) saveRank(ctx context.Context, conn *client.Cell, id string, rank int) error {
	name, err := checkpoint.CreateRankVolume(ctx, conn, id, rank, s.rankBytes())
	if err != nil {
		return err
	}
	volume, err := conn.Open(ctx, name, client.OpenOptions{Write: true})
	if err != nil {
		return err
	}
	err = parallel(tensorsInFlight, func(first int) (err error) {
		for i := first; i < s.tensors && err == nil; i += tensorsInFlight {
			_, err = volume.WriteAtContext(ctx, s.tensor, int64(i)*tensorBytes)
		}
		return err
	})
	return errors.Join(err, volume.CloseContext(ctx))
}

// load reads the latest step and compares every byte.
func (s *state) load(ctx context.Context, conn *client.Cell) error {
	saved, err := checkpoint.Open(ctx, conn, runName, checkpoint.Latest)
	if err != nil {
		return err
	}
	defer saved.Close()
	return parallel(s.ranks, func(rank int) error {
		volume, err := conn.Open(ctx, saved.Ranks[rank].Snapshot, client.OpenOptions{Class: checkpoint.Class})
		if err != nil {
			return err
		}
		defer volume.Close()
		return parallel(min(tensorsInFlight, s.tensors), func(first int) (err error) {
			got := make([]byte, tensorBytes)
			for i := first; i < s.tensors && err == nil; i += tensorsInFlight {
				if _, err = volume.ReadAtContext(ctx, got, int64(i)*tensorBytes); err == nil && !bytes.Equal(got, s.tensor) {
					err = errs.New(errs.Corrupt, "load "+volume.Name(), "tensor %d differs from what was saved", i)
				}
			}
			return err
		})
	})
}

// CheckpointResult is the output of `strake bench checkpoint`.
type CheckpointResult struct {
	Ranks       int     `json:"ranks"`
	Bytes       int64   `json:"bytes"`
	SaveS       float64 `json:"save_s"` // time until the checkpoint is durable and published
	LoadS       float64 `json:"load_s"`
	Save        float64 `json:"save_mib_per_s"`
	Load        float64 `json:"load_mib_per_s"`
	DeviceBytes float64 `json:"device_bytes_per_byte"` // device bytes read per byte loaded
}

// Text writes the result in human-readable form.
func (r *CheckpointResult) Text(w io.Writer) {
	fmt.Fprintf(w, "checkpoint of %d MiB from %d ranks\nsave  %.2f s, %.0f MiB/s\nload  %.2f s, %.0f MiB/s, %.2f bytes from the devices for each byte\n",
		r.Bytes/mib, r.Ranks, r.SaveS, r.Save, r.LoadS, r.Load, r.DeviceBytes)
}

// Checkpoint saves and loads a checkpoint repeat times, and returns the median times. The
// caches are cold for each load.
func Checkpoint(ctx context.Context, cell Cell, o Options, repeat int) (*CheckpointResult, error) {
	conn, err := client.Dial(ctx, client.Config{Addresses: cell.Address})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	s, before := newState(o.Ranks, o.Size), cell.DeviceBytes()
	var saves, loads []float64
	for step := range repeat {
		o.Progress(fmt.Sprintf("saving and loading checkpoint %d of %d", step+1, repeat))
		began := time.Now()
		if err := s.save(ctx, conn, int64(step)); err != nil {
			return nil, err
		}
		saves = append(saves, time.Since(began).Seconds())
		if err := cell.Evict(); err != nil {
			return nil, err
		}
		began = time.Now()
		if err := s.load(ctx, conn); err != nil {
			return nil, err
		}
		loads = append(loads, time.Since(began).Seconds())
	}
	slices.Sort(saves)
	slices.Sort(loads)
	r, size := &CheckpointResult{Ranks: s.ranks, Bytes: s.size(), SaveS: saves[repeat/2], LoadS: loads[repeat/2]}, float64(s.size())
	r.Save, r.Load, r.DeviceBytes = size/mib/r.SaveS, size/mib/r.LoadS, float64(cell.DeviceBytes()-before)/size/float64(repeat)
	return r, nil
}
