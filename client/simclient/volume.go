package simclient

import (
	"context"
	"slices"

	"strake/client/internal/buffer"
	"strake/client/internal/extent"
	"strake/client/internal/gc"
	"strake/client/internal/volume"
	"strake/client/internal/writer"
	"strake/internal/layout"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// Volume is an open volume or snapshot. It works in whole blocks, and shows the checkers the
// seqs that package client hides.
type Volume struct {
	unanswered []*submission // in the order of their submission

	ID      layout.VolumeID
	Epoch   layout.Epoch // a writer's epoch; 0 for a reader
	c       *Client
	h       *volume.Handle
	session layout.SessionID // at the start of the open
}

func (c *Client) open(open func(context.Context) (*volume.Handle, error)) (*Volume, error) {
	v := &Volume{c: c, session: c.volumes.Session.ID()}
	if err := c.timed(func(ctx context.Context) (err error) { v.h, err = open(ctx); return err }); err != nil {
		return nil, err
	}
	v.ID, v.Epoch = v.h.ID, v.h.Reader.Epoch
	return v, nil
}

// OpenReader opens a volume for reading what is durable now.
func (c *Client) OpenReader(name string) (*Volume, error) {
	return c.open(func(ctx context.Context) (*volume.Handle, error) {
		return c.volumes.OpenReader(ctx, layout.VolumeName{Volume: name}, volume.Flow{})
	})
}

// OpenWriter opens a volume for writing; force takes it from a live writer.
func (c *Client) OpenWriter(name string, force bool) (*Volume, error) {
	return c.open(func(ctx context.Context) (*volume.Handle, error) {
		return c.volumes.OpenWriter(ctx, layout.VolumeName{Volume: name}, volume.WriteOptions{Force: force})
	})
}

// OpenSnapshot opens a snapshot for reading.
func (c *Client) OpenSnapshot(of, name string) (*Volume, error) {
	return c.open(func(ctx context.Context) (*volume.Handle, error) {
		return c.volumes.OpenSnapshot(ctx, &pb.OpenSnapshotRequest{Volume: of, Name: name}, volume.Flow{})
	})
}

// Holds reports whether the client still has the session in which it opened v.
func (c *Client) Holds(v *Volume) bool { return c.volumes.Session.ID() == v.session }

// Session returns the session in which the handle was opened.
func (v *Volume) Session() layout.SessionID { return v.session }

// Snapshot returns the snapshot that the handle reads, or 0.
func (v *Volume) Snapshot() layout.SnapshotID { return layout.SnapshotID(v.h.Snapshot.GetId()) }

// Applied returns the last seq that the map shows.
func (v *Volume) Applied() layout.Seq { return v.h.Map.Applied() }

// FlushedSeq returns a writer's flushed seq.
func (v *Volume) FlushedSeq() layout.Seq {
	_, _, flushed := v.h.Writer.Seqs()
	return flushed
}

// Err returns why a writer has ended, or nil while it works.
func (v *Volume) Err() error { return v.h.Writer.Err() }

// Read fills buf with the blocks from first on.
func (v *Volume) Read(buf []byte, first layout.BlockNumber) error {
	return v.c.timed(func(ctx context.Context) error {
		_, err := v.h.Reader.Read(ctx, v.h.Class(), int64(first)*layout.BlockSize, buf)
		return err
	})
}

// Refresh makes a reader show what is durable now.
func (v *Volume) Refresh() error { return v.c.timed(v.h.Map.Refresh) }

// Place is where one block is stored.
type Place = extent.Place

// Places returns the location of each of the first n blocks that holds data.
func (v *Volume) Places(n layout.BlockCount) (places []Place, err error) {
	list, err := v.h.Map.Lookup(context.Background(), layout.Range{Count: n})
	for _, e := range list {
		for i := range e.Count {
			if !e.Zero {
				places = append(places, e.Part(i, 1).Place)
			}
		}
	}
	return places, err
}

// Write submits a write. Unless it returns an error, done gets the outcome later.
func (v *Volume) Write(first layout.BlockNumber, data []byte, durable bool, done func(error)) error {
	buf := buffers.Get(len(data))
	copy(buf.Bytes, data)
	return v.submit(stripe.Range{Start: first, Count: uint32(len(data) / layout.BlockSize), Kind: stripe.Write}, buf, durable, done)
}

// Discard is Write for a discard or, with zero, a write-zeroes.
func (v *Volume) Discard(first layout.BlockNumber, count layout.BlockCount, zero bool, done func(error)) error {
	r := stripe.Range{Start: first, Count: uint32(count), Kind: stripe.Discard}
	if zero {
		r.Kind = stripe.Zero
	}
	return v.submit(r, nil, false, done)
}

func (v *Volume) submit(r stripe.Range, buf *buffer.Buffer, durable bool, done func(error)) error {
	completion, err := v.h.Writer.Submit(context.Background(), r, buf, durable)
	if err == nil {
		s := &submission{completion, done}
		v.unanswered = append(v.unanswered, s)
		v.c.Go(func() { v.answer(s, v.h.Writer.Await(context.Background(), completion)) })
	}
	return err
}

// submission is a write or a discard, and the callback for its outcome.
type submission struct {
	completion *writer.Completion
	done       func(error)
}

// answer passes an outcome to the submission's callback, at most once.
func (v *Volume) answer(s *submission, err error) {
	if i := slices.Index(v.unanswered, s); i >= 0 {
		v.unanswered = slices.Delete(v.unanswered, i, i+1)
		s.done(err)
	}
}

// Flush makes every acknowledged write durable.
func (v *Volume) Flush() error { return v.h.Writer.Flush(context.Background()) }

// FlushAll makes every submitted write durable, except those that failed. Their errors are passed
// on before it returns, even if the tasks that wait for them have not run yet.
func (v *Volume) FlushAll() error {
	err := v.h.Writer.FlushAll(context.Background())
	for _, s := range slices.Clone(v.unanswered) {
		if failure := v.h.Writer.Failure(s.completion); failure != nil {
			v.answer(s, failure)
		}
	}
	return err
}

// Checkpoint writes the map and has its root recorded.
func (v *Volume) Checkpoint() error { return v.h.Writer.Checkpoint(context.Background()) }

// Clean collects the volume's garbage, and returns how many rounds that took.
func (v *Volume) Clean() (r gc.Report, rounds int, err error) {
	before := v.c.rounds
	r, err = v.h.GC.Collect(context.Background())
	return r, v.c.rounds - before, err
}

// Close closes the handle.
func (v *Volume) Close() error { return v.h.Close(context.Background()) }
