package client

import (
	"context"
	"fmt"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// Position identifies a handle and says how far its writes were acknowledged. A
// program that keeps it outside its own memory can continue after a crash with
// OpenOptions.Resume. The fields are meant to be stored, not interpreted.
type Position struct {
	Volume uint64 `json:"volume"` // the volume's id
	Token  uint64 `json:"token"`  // names a writer across its restarts; 0 if the cell does not track it
	Epoch  uint64 `json:"epoch"`  // of the writer's lease; never decreases
	Seq    uint64 `json:"seq"`    // the last acknowledged stripe, or a snapshot's last stripe; never decreases
}

// Position returns the handle's position. It covers every write that has been acknowledged.
func (v *Volume) Position() Position {
	p := Position{Volume: uint64(v.id)}
	if v.snapshot != nil {
		p.Seq = v.snapshot.Seq
	}
	if v.w != nil {
		_, acked, _ := v.w.Seqs()
		p.Token, p.Epoch, p.Seq = v.w.Lease().Token, uint64(v.w.Lease().Epoch), uint64(acked)
	}
	return p
}

// Err returns why a writer has stopped, such as ErrLeaseLost, or nil while the handle
// works. It does no I/O.
func (v *Volume) Err() error { return v.m.Err() }

// ID returns the cell's id, as `strake status` prints it. Positions are valid within one cell.
func (c *Cell) ID() string { return fmt.Sprintf("%016x", uint64(c.session.Cell())) }

// resumeWriter opens a volume for the writer that had reached a position.
func (c *Cell) resumeWriter(ctx context.Context, n layout.VolumeName, at Position, class layout.Class) (*Volume, error) {
	info, err := c.Volume(ctx, n.String())
	switch {
	case err != nil:
		return nil, err
	case info.ID != at.Volume:
		return nil, errReplaced()
	case at.Token == 0 && info.Epoch != at.Epoch:
		return nil, errOpenedSince()
	}
	// Without a token, only an unchanged epoch proves that there was no other writer.
	request := &pb.AcquireLeaseRequest{Volume: at.Volume, Force: true}
	if at.Token != 0 {
		request = &pb.AcquireLeaseRequest{Volume: at.Volume, Token: at.Token, Resume: true, ResumeSeq: at.Seq}
	}
	v, err := c.openLeased(ctx, request, class)
	if err != nil {
		return nil, err
	}
	first, _, _ := v.w.Seqs()
	switch now := v.Position(); {
	case now.Token == 0 && now.Epoch != at.Epoch+1:
		err = errOpenedSince()
	case uint64(first) < at.Seq:
		err = errs.New(errs.Conflict, "", "acknowledged writes that were not flushed are lost: the log ends at seq %d, not at %d", first, at.Seq)
	default:
		return v, nil
	}
	_ = v.CloseContext(ctx) // nothing was written, and err says more
	return nil, err
}

// resumeReader checks that a read-only handle shows what the one at a position showed.
func resumeReader(ctx context.Context, v *Volume, at Position) error {
	if v.Position() == at {
		return nil
	}
	_ = v.CloseContext(ctx) // a reader's close does not fail
	return errReplaced()
}

func errReplaced() error {
	return errs.New(errs.Conflict, "", "it was removed or rolled back, and the name refers to other data")
}

func errOpenedSince() error {
	return errs.New(errs.Conflict, "", "another client has opened the volume since")
}
