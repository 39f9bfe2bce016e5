package takeover

import (
	"context"
	"time"

	"strake/client/internal/fill"
	"strake/client/internal/peers"
	"strake/client/internal/session"
	"strake/client/internal/takeover/recovery"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum/mismatch/recheck"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
	"strake/proto/stripe/build"
	"strake/proto/transport"
)

// allocateTimeout bounds the allocation of a segment, during which the metadata leader
// creates its shards.
const allocateTimeout = 20 * time.Second

// tailSegment allocates a segment that the whole tail fits in.
func (r *recoverer) tailSegment(ctx context.Context, tail []recovery.Tail, avoid []layout.ServerID) (*session.Segment, error) {
	var need layout.ShardOffset
	for _, t := range tail {
		// With k = 1, the narrowest that a segment may be, a unit holds a whole stripe.
		need += layout.ShardOffset(layout.BlockCount(t.Header.Blocks).Bytes())
	}
	request := &pb.AllocateSegmentsRequest{Command: r.Session.NewCommand(), Session: uint64(r.lease.SessionID), Volume: uint64(r.lease.Volume),
		Epoch: uint64(r.lease.Epoch), Count: 1, ShardLength: uint64(min(need, layout.MaxShardLength)), Urgent: true}
	for _, s := range avoid {
		request.AvoidServers = append(request.AvoidServers, uint64(s))
	}
	ctx, cancel := r.rt.WithTimeout(ctx, allocateTimeout)
	defer cancel()
	reply, err := session.DoWithin(ctx, r.Session.Meta, allocateTimeout, pb.MetaClient.AllocateSegments, request)
	if err != nil {
		return nil, errs.Wrap(err, "allocate a segment for the log's tail")
	}
	if len(reply.Segments) != 1 {
		return nil, errs.New(errs.Internal, "allocate a segment for the log's tail", "expected 1 segment, got %d", len(reply.Segments))
	}
	return r.Session.Places.Learn(reply.Segments, reply.Servers)[0], nil
}

// readStripe reads a tail stripe's payload from the fenced shards that are known to have it,
// and decodes the units that they lack.
func (r *recoverer) readStripe(ctx context.Context, s *session.Segment, t recovery.Tail) ([][]byte, error) {
	h := t.Header
	if h.Blocks == 0 {
		return nil, nil
	}
	units := make([][]byte, s.Geometry.Shards())
	var have layout.Mask
	for m := t.Have; m != 0 && have.Count() < h.Shape.Data.Count(); m &= m - 1 {
		shard, _ := m.Nth(0)
		unit, err := r.readUnit(ctx, s, h, shard)
		if err != nil {
			continue // Reconstruct fails if too few other units can be read
		}
		units[shard], have = unit, have.With(shard)
	}
	want := h.Shape.Data &^ have
	for m := want; m != 0; m &= m - 1 {
		shard, _ := m.Nth(0)
		units[shard] = make([]byte, h.Shape.Unit)
	}
	coder, err := r.Coders.For(s.Geometry)
	if err != nil {
		return nil, err
	}
	if want != 0 {
		if err := coder.Reconstruct(units, have, s.Geometry.DataMask()&^h.Shape.Data, want); err != nil {
			return nil, err
		}
	}
	for m := h.Shape.Data; m != 0; m &= m - 1 {
		shard, _ := m.Nth(0)
		if err := checkUnit(h, shard, units[shard]); err != nil {
			return nil, err
		}
	}
	return build.Payload(nil, h, units), nil
}

// readUnit reads one whole unit of a fenced shard and checks it.
func (r *recoverer) readUnit(ctx context.Context, s *session.Segment, h *stripe.Header, shard layout.ShardIndex) ([]byte, error) {
	unit := make([]byte, h.Shape.Unit)
	to := peers.Target{Server: s.Shards[shard].Server, Segment: s.ID}
	source := recheck.Shard{
		Ref:     s.Ref(shard),
		Request: frame.Request{Flags: frame.Recovery},
		Do:      func(call *transport.Call) error { return r.caller().Call(ctx, to, call) },
	}
	if err := source.ReadUnits([]frame.ReadRange{{Offset: h.Offset, Length: h.Shape.Unit}}, unit, r.Session.RecordMismatch); err != nil {
		return nil, err
	}
	return unit, checkUnit(h, shard, unit)
}

// caller returns a Caller whose calls are scheduled like urgent rebuilds, which background limits do not
// throttle. The tail is missing shards too, and the volume cannot be written meanwhile.
func (r *recoverer) caller() fill.Caller {
	return fill.Caller{RT: r.rt, Chunks: r.Chunks, Builder: r.Builder, Class: layout.ClassBackground, Tenant: layout.UrgentTenantID, Epoch: r.lease.Epoch}
}

// checkUnit compares a unit with the checksums in its stripe's header.
func checkUnit(h *stripe.Header, shard layout.ShardIndex, unit []byte) error {
	for i, want := range h.UnitCRCs(shard) {
		if stripe.BlockCRC(unit[i*layout.BlockSize:][:layout.BlockSize]) != want {
			return errs.New(errs.Corrupt, "", "block %d of stripe %d's unit in shard %d/%d has a wrong checksum", i, h.Seq, h.Segment, shard)
		}
	}
	return nil
}
