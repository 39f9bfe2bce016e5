package volume

import (
	"context"

	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// Position identifies a handle and its last acknowledged write. See client.Position.
type Position struct{ Volume, Token, Epoch, Seq uint64 }

// Position returns the handle's position.
func (h *Handle) Position() Position {
	p := Position{Volume: uint64(h.ID), Seq: h.Snapshot.GetSeq()}
	if h.Writer != nil {
		_, acked, _ := h.Writer.Seqs()
		p.Token, p.Epoch, p.Seq = h.Writer.Lease().Token, uint64(h.Writer.Lease().Epoch), uint64(acked)
	}
	return p
}

// resumeWriter opens a volume for the writer that had reached a position.
func (s *Set) resumeWriter(ctx context.Context, n layout.VolumeName, at Position, flow Flow) (*Handle, error) {
	r, err := session.Call(ctx, s.Session, "look up volume "+n.String(), pb.MetaClient.GetVolume, &pb.GetVolumeRequest{Tenant: n.Tenant, Name: n.Volume})
	switch {
	case err != nil:
		return nil, err
	case r.Volume.Id != at.Volume:
		return nil, errReplaced()
	case at.Token == 0 && r.Volume.Epoch != at.Epoch:
		return nil, errOpenedSince()
	}
	// Without a token, only an unchanged epoch proves that there was no other writer.
	request := &pb.AcquireLeaseRequest{Volume: at.Volume, Force: true}
	if at.Token != 0 {
		request = &pb.AcquireLeaseRequest{Volume: at.Volume, Token: at.Token, Resume: true, ResumeSeq: at.Seq}
	}
	h, err := s.openLeased(ctx, request, flow)
	if err != nil {
		return nil, err
	}
	first, _, _ := h.Writer.Seqs()
	switch now := h.Position(); {
	case now.Token == 0 && now.Epoch != at.Epoch+1:
		err = errOpenedSince()
	case uint64(first) < at.Seq:
		err = errs.New(errs.Conflict, "", "acknowledged writes that were not flushed are lost: the log ends at seq %d, not at %d", first, at.Seq)
	default:
		return h, nil
	}
	_ = h.Close(ctx) // nothing was written, and err is more informative
	return nil, err
}

// ResumeReader checks that a read-only handle shows the same data as the earlier handle that reached the
// position. If not, it closes the handle.
func (h *Handle) ResumeReader(ctx context.Context, at Position) error {
	if h.Position() == at {
		return nil
	}
	_ = h.Close(ctx) // a reader's close does not fail
	return errReplaced()
}

func errReplaced() error {
	return errs.New(errs.Conflict, "", "it was removed or rolled back, and the name refers to other data")
}

func errOpenedSince() error {
	return errs.New(errs.Conflict, "", "another client has opened the volume since")
}
