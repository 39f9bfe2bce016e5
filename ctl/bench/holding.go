package bench

import (
	"context"
	"slices"

	"strake/ctl/bench/localcell"
	"strake/ctl/bench/report"
	"strake/proto/pb"
	"strake/proto/rpc"
)

// holding maps the data address of each chunk server to the bytes of a volume's data that it holds, excluding
// parity. Of the k+m servers of a segment, m hold no data, so the cost of losing a server depends on which
// one it is.
type holding map[string]uint64

// add counts the data shards of sealed segments.
func (h holding) add(segments []*pb.Segment, servers []*pb.ServerAddress) {
	for _, s := range segments {
		if s.Map || s.Seal == nil {
			continue
		}
		for i, p := range s.Placements[:s.Geometry.K] {
			at := slices.IndexFunc(servers, func(a *pb.ServerAddress) bool { return a.Server == p.Server })
			if at >= 0 && i < len(s.Seal.Shards) {
				h[servers[at].DataAddress] += s.Seal.Shards[i].Length
			}
		}
	}
}

// typical returns the index in addresses of the server whose share of the data is closest to an even share,
// and that server's share. The first server wins a tie.
func (h holding) typical(addresses []string) (place int, share float64) {
	var all uint64
	for _, n := range h {
		all += n
	}
	even := 1 / float64(len(addresses))
	for i, a := range addresses {
		if s := report.Ratio(float64(h[a]), float64(all)); i == 0 || report.Distance(s, even) < report.Distance(share, even) {
			place, share = i, s
		}
	}
	return place, share
}

// typical returns the chunk server to stop or slow down, and its share of the volume that all clients read.
// It picks the server whose share is closest to even. If there is no such volume, any server will do.
func (b *bench) typical(ctx context.Context) (*localcell.Process, float64, error) {
	localCluster := b.target.localCluster
	if !b.filled[b.volumeName()] {
		return localCluster.Chunkds[0], 0, nil
	}
	held, err := b.holding(ctx, b.volumeName())
	if err != nil {
		return nil, 0, err
	}
	var addresses []string
	for _, p := range localCluster.Chunkds {
		addresses = append(addresses, p.Addr)
	}
	place, share := held.typical(addresses)
	return localCluster.Chunkds[place], report.Rounded(share), nil
}

// holding asks the metadata service where a volume's data is stored.
func (b *bench) holding(ctx context.Context, volume string) (holding, error) {
	v, err := b.target.cell.Volume(ctx, volume)
	if err != nil {
		return nil, err
	}
	meta, err := rpc.NewMeta(b.target.address, b.target.control.Policy())
	if err != nil {
		return nil, err
	}
	defer meta.Close()
	held, after := holding{}, uint64(0)
	for more := true; more; {
		err := meta.Do(ctx, func(ctx context.Context, m pb.MetaClient) error {
			r, err := m.ListSegments(ctx, &pb.ListSegmentsRequest{Volume: v.ID, After: after})
			if err != nil {
				return err
			}
			held.add(r.Segments, r.Servers)
			more = r.More && len(r.Segments) > 0
			if more {
				after = r.Segments[len(r.Segments)-1].Id
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return held, nil
}
