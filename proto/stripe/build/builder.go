package build

import (
	"sync"

	"strake/internal/bufpool"
	"strake/internal/cpuyield"
	"strake/internal/erasure"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/stripe"
)

// column bounds the bytes of one unit that are processed at once.
const column = 16 << 10

// zeros pads the last unit. It is never written to.
var zeros [64 << 10]byte

// Builder builds the units of stripes. It is safe for concurrent use.
type Builder struct {
	Yield *cpuyield.Yielder // called after each column; may be set before the first Build

	coders   *erasure.Set
	zeroCRC  uint32
	zeroHash uint32
	units    sync.Pool // *Units
	parity   bufpool.Bytes
}

// New returns a builder.
func New(coders *erasure.Set) *Builder {
	block := zeros[:layout.BlockSize]
	return &Builder{coders: coders, zeroCRC: stripe.BlockCRC(block), zeroHash: blocksum.Hash(block)}
}

// Build builds the units of a stripe from its payload, which is h.Blocks blocks in pieces of whole blocks. It
// fills in h.CRCs, reusing their array. The caller sets the rest of h, except Shard, which is ignored. The units
// hold slices of the payload, which must not change until they are released. Build returns InvalidArgument if the
// payload, block count and shape are inconsistent.
func (b *Builder) Build(h *stripe.Header, payload [][]byte) (*Units, error) {
	if err := checkPayload(h, payload); err != nil {
		return nil, err
	}
	coder, err := b.coders.For(h.Geometry)
	if err != nil {
		return nil, err
	}
	u, _ := b.units.Get().(*Units)
	if u == nil {
		u = &Units{builder: b}
	}
	u.cut(h, payload)
	u.addParity(h)
	crcs := h.Participants().Count() * int(h.Shape.UnitBlocks())
	if cap(h.CRCs) < crcs {
		h.CRCs = make([]uint32, crcs)
	}
	h.CRCs = h.CRCs[:crcs]
	if err := u.encode(h, coder); err != nil {
		u.Release()
		return nil, err
	}
	return u, nil
}

// checkPayload checks that the payload needs exactly the data shards in the mask.
func checkPayload(h *stripe.Header, payload [][]byte) error {
	bad := func(format string, args ...any) error {
		return errs.New(errs.InvalidArgument, "build stripe", format, args...)
	}
	bytes := 0
	for i, p := range payload {
		if len(p)%layout.BlockSize != 0 {
			return bad("piece %d has %d bytes, not a whole number of blocks", i, len(p))
		}
		bytes += len(p)
	}
	n, units, unit := layout.BlockCount(h.Blocks), layout.BlockCount(h.Shape.Data.Count()), h.Shape.UnitBlocks()
	switch {
	case !h.Geometry.Valid() || h.Shape.Data == 0 || h.Shape.Data&^h.Geometry.DataMask() != 0 || h.Shape.Unit%layout.BlockSize != 0:
		return bad("data shards %b with units of %d bytes in geometry %v", h.Shape.Data, h.Shape.Unit, h.Geometry)
	case h.Blocks > layout.MaxStripeBlocks || int64(bytes) != n.Bytes():
		return bad("%d bytes of payload for %d blocks", bytes, h.Blocks)
	case n > units*unit || unit > 0 && n <= (units-1)*unit:
		return bad("%d blocks in %d units of %d blocks", n, units, unit)
	}
	return nil
}
