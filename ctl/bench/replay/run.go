package replay

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"math/bits"
	"strings"
	"time"

	"strake/client"
	"strake/ctl/profile"
	"strake/ctl/profile/iotrace"
	"strake/internal/errs"
	"strake/internal/layout"
)

const (
	// MaxDepth bounds Options.Depth.
	MaxDepth = 1024
	// defaultDepth is the queue depth for traces that do not record one, and for writing the data that the
	// trace reads.
	defaultDepth = 32
	// cleanupTimeout bounds closing or removing the volume after a replay was interrupted.
	cleanupTimeout = 10 * time.Second
)

// Options say how to replay a trace.
type Options struct {
	Volume string  // the volume to create; empty means a random name
	K, M   int     // its geometry; 0 means the cell's default
	Class  string  // its class; empty means the default
	Speed  float64 // 1 means the trace's own pace; 0 means no pauses
	Depth  int     // the most requests in flight; 0 means the trace's depth

	Prepared func() error // called after the volume is populated and before the replay; may be nil
	// Progress announces a phase. It returns functions that count the phase's bytes, and end it.
	Progress func(phase string, bytes int64) (add func(int64), finish func())
}

// Run replays a plan on a new volume, which it removes afterwards. recorded is the profile of the
// plan's requests. Errors: AlreadyExists if Options.Volume exists, and those of package client.
func Run(ctx context.Context, cell *client.Cell, plan *Plan, recorded *profile.Profile, o Options) (_ *Result, err error) {
	bases, size, err := plan.placement()
	if err != nil {
		return nil, err
	}
	o.Volume = cmp.Or(o.Volume, layout.BenchmarkPrefix+"replay-"+strings.ToLower(rand.Text()[:12]))
	info, err := cell.CreateVolume(ctx, o.Volume, client.VolumeOptions{Size: size, K: o.K, M: o.M, Class: o.Class, Overcommit: true})
	if errs.KindOf(err) == errs.AlreadyExists {
		return nil, errs.New(errs.AlreadyExists, "replay", "volume %s exists, and a replay writes only to a volume that it creates", o.Volume).
			WithHint("leave --volume out, or name a new one")
	} else if err != nil {
		return nil, err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		if failed := cell.RemoveVolume(ctx, info.Name, true); failed != nil {
			err = errors.Join(err, errs.Wrap(failed, "clean up").(*errs.Error).WithHint("remove it: `strake volume rm %s --yes`", info.Name))
		}
	}()
	r := &run{Options: o, cell: cell, plan: plan, bases: bases}
	if err := r.prepare(ctx); err != nil {
		return nil, errs.Wrap(err, "write the data that the trace reads")
	}
	result, err := r.replay(ctx, recorded)
	if err != nil {
		return nil, errs.Wrap(err, "replay")
	}
	result.K, result.M, result.Class = info.K, info.M, info.Class
	return result, nil
}

type run struct {
	Options
	cell     *client.Cell
	plan     *Plan
	bases    []int64
	prepared int64 // bytes
}

// prepare writes the blocks that the trace reads, because the client answers reads of unwritten
// blocks by itself.
func (r *run) prepare(ctx context.Context) error {
	ranges := r.plan.readRanges(r.bases)
	for _, n := range ranges {
		r.prepared += n
	}
	p := &player{depth: defaultDepth, data: randomData(fileAlignment)}
	_, err := r.play(ctx, p, "preparing", r.prepared, func(visit func(iotrace.Record) error) error {
		for offset, n := range ranges {
			if err := visit(iotrace.Record{Op: iotrace.OpWrite, Offset: offset, Length: n}); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil || r.Prepared == nil {
		return err
	}
	return r.Prepared()
}

func (r *run) replay(ctx context.Context, recorded *profile.Profile) (*Result, error) {
	p := &player{speed: r.Speed, depth: cmp.Or(r.Depth, defaultDepth)}
	if r.Depth == 0 && recorded.Depth != nil {
		p.depth = min(recorded.Depth.Max, MaxDepth)
	}
	if recorded.Seconds == 0 {
		p.speed = 0
	}
	p.data = randomData(min(r.plan.longest, maxBuffers>>bits.Len(uint(p.depth))))
	took, err := r.play(ctx, p, "replaying", recorded.Read.Bytes+recorded.Write.Bytes, func(visit func(iotrace.Record) error) error {
		return r.plan.each(r.bases, visit)
	})
	if err != nil {
		return nil, err
	}
	return newResult(p, took, r.prepared, recorded), nil
}

// play opens the volume, plays requests on it and closes it. It returns how long the requests took.
func (r *run) play(ctx context.Context, p *player, phase string, bytes int64, each func(func(iotrace.Record) error) error) (time.Duration, error) {
	volume, err := r.cell.Open(ctx, r.Volume, client.OpenOptions{Write: true})
	if err != nil {
		return 0, err
	}
	add, finish := r.Progress(phase, bytes)
	defer finish()
	p.disk = volume
	began := time.Now()
	err = p.play(ctx, func(visit func(iotrace.Record) error) error {
		return each(func(request iotrace.Record) error {
			if request.Op != iotrace.OpDiscard {
				defer add(request.Length)
			}
			return visit(request)
		})
	})
	took := time.Since(began)
	if err != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
	}
	return took, cmp.Or(err, volume.CloseContext(ctx))
}

func randomData(n int64) []byte {
	data := make([]byte, n)
	rand.Read(data)
	return data
}
