package wire

import (
	"context"
	"net"
	"strings"

	"google.golang.org/grpc/peer"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/state"
	"strake/proto/pb"
	"strake/proto/stripe"
)

func GeometryIn(g *pb.Geometry) (layout.Geometry, error) {
	if g.GetK() > layout.MaxData || g.GetM() > layout.MaxParity {
		return layout.Geometry{}, errs.New(errs.InvalidArgument, "", "geometry %d+%d: at most %d+%d", g.GetK(), g.GetM(), layout.MaxData, layout.MaxParity)
	}
	return layout.Geometry{K: uint8(g.GetK()), M: uint8(g.GetM())}, nil
}

func UUIDIn(b []byte) (layout.UUID, error) {
	var u layout.UUID
	if len(b) != len(u) {
		return u, errs.New(errs.InvalidArgument, "", "a UUID of %d bytes, not %d", len(b), len(u))
	}
	copy(u[:], b)
	return u, nil
}

func ClassIn(c uint32) (layout.Class, error) {
	if c > 255 {
		return 0, errs.New(errs.InvalidArgument, "", "class %d does not exist", c)
	}
	return layout.Class(c), nil
}

func RefIn(tenant, name string, id uint64) state.VolumeRef {
	return state.VolumeRef{ID: layout.VolumeID(id), Tenant: tenant, Name: name}
}

func SegmentIDsIn(ids []uint64) []layout.SegmentID {
	list := make([]layout.SegmentID, len(ids))
	for i, id := range ids {
		list[i] = layout.SegmentID(id)
	}
	return list
}

func SealsIn(seals []*pb.Seal) ([]state.Seal, error) {
	list := make([]state.Seal, len(seals))
	for i, p := range seals {
		s := state.Seal{
			Segment: layout.SegmentID(p.GetSegment()), First: layout.Seq(p.GetFirstSeq()), Last: layout.Seq(p.GetLastSeq()),
			Count: p.GetCount(),
		}
		for _, sh := range p.GetShards() {
			var digest stripe.Digest
			if len(sh.GetDigest()) != 0 && len(sh.GetDigest()) != len(digest) {
				return nil, errs.New(errs.InvalidArgument, "", "segment %d: a digest of %d bytes, not %d", s.Segment, len(sh.GetDigest()), len(digest))
			}
			copy(digest[:], sh.GetDigest())
			if sh.GetLength() > layout.MaxShardLength {
				return nil, errs.New(errs.InvalidArgument, "", "segment %d: a shard of %d bytes, at most %d", s.Segment, sh.GetLength(), layout.MaxShardLength)
			}
			s.Shards = append(s.Shards, state.ShardSeal{Count: sh.GetCount(), Length: layout.ShardOffset(sh.GetLength()), Digest: digest})
		}
		list[i] = s
	}
	return list, nil
}

func RootIn(r *pb.Root) state.Root {
	return state.Root{Number: layout.RootNumber(r.GetNumber()), Covers: layout.Seq(r.GetCovers()), Page: r.GetPage(),
		Live: r.GetLiveBlocks(), Own: r.GetOwnBlocks(), Pages: r.GetMapBlocks()}
}

// StateIn parses a device's state. An empty name means up.
func StateIn(name string) (state.DeviceState, error) {
	if name == "" {
		return state.DeviceUp, nil
	}
	for s := state.DeviceUp; s <= state.DeviceDead; s++ {
		if s.String() == name {
			return s, nil
		}
	}
	return 0, errs.New(errs.InvalidArgument, "", "unknown device state %q", name)
}

func RegisterIn(r *pb.RegisterServerRequest) (state.RegisterServer, error) {
	uuid, err := UUIDIn(r.GetUuid())
	if err != nil {
		return state.RegisterServer{}, err
	}
	c := state.RegisterServer{
		Cell: layout.CellID(r.GetCell()), UUID: uuid, DataAddress: r.GetDataAddress(), ControlAddress: r.GetControlAddress(),
		Domain: r.GetDomain(), Version: r.GetVersion(),
	}
	for _, d := range r.GetDevices() {
		uuid, err := UUIDIn(d.GetUuid())
		if err != nil {
			return state.RegisterServer{}, err
		}
		st, err := StateIn(d.GetState())
		if err != nil {
			return state.RegisterServer{}, err
		}
		tier, err := TierIn(d.GetTier())
		if err != nil {
			return state.RegisterServer{}, err
		}
		c.Devices = append(c.Devices, state.DeviceReport{
			UUID: uuid, Path: d.GetPath(), Total: d.GetTotalBytes(), Used: d.GetUsedBytes(), Reserved: d.GetReservedBytes(),
			Incarnation: layout.Incarnation(d.GetIncarnation()), State: st, Tier: tier,
		})
	}
	return c, nil
}

func ClassRecordIn(c *pb.QosClass) (state.ClassRecord, error) {
	number, err := ClassIn(c.GetNumber())
	if err != nil {
		return state.ClassRecord{}, err
	}
	return state.ClassRecord{Number: number, Name: c.GetName(), ReservedBytes: c.GetReservation().GetBytes(), ReservedOps: c.GetReservation().GetOps(),
		LimitBytes: c.GetLimit().GetBytes(), LimitOps: c.GetLimit().GetOps(), Weight: c.GetWeight(), TargetNs: c.GetTargetNs(),
		SLONs: c.GetSloNs(), SLOBytes: c.GetSloBytes(), DSCP: int64(c.GetDscp()), Enforce: c.GetEnforce()}, nil
}

func RateIn(r *pb.Rate) qos.Rate { return qos.Rate{Bytes: r.GetBytes(), Ops: r.GetOps()} }

func ShardAt(r *pb.ShardRef) state.ShardAt {
	return state.ShardAt{Segment: layout.SegmentID(r.GetSegment()), Shard: layout.ShardIndex(r.GetShard()), Generation: layout.Generation(r.GetGeneration())}
}

// maxText limits a text that came from another process, in bytes.
const maxText = 1024

// Bounded shortens a text that came from another process.
func Bounded(text string) string { return Clip(text, maxText) }

// Clip shortens a text to at most the given number of bytes, without splitting a character.
func Clip(text string, most int) string {
	return strings.ToValidUTF8(text[:min(len(text), most)], "")
}

// CallerHost returns the host that a call comes from, or "" if it comes from this process.
func CallerHost(ctx context.Context) string {
	p, ok := peer.FromContext(ctx)
	if !ok || p.Addr == nil {
		return ""
	}
	host, _, err := net.SplitHostPort(p.Addr.String())
	if err != nil {
		return ""
	}
	return host
}

// TierIn converts a tier.
func TierIn(tier uint32) (layout.Tier, error) {
	if tier >= uint32(len(layout.Tiers)) {
		return 0, errs.New(errs.InvalidArgument, "", "unknown tier %d", tier)
	}
	return layout.Tier(tier), nil
}
