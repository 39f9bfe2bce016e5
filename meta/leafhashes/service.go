package leafhashes

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
	"strake/proto/pb"
)

const (
	// maxVersions is how many versions of one leaf a volume keeps. The older ones serve a tag
	// that does not derive from the latest.
	maxVersions = 4
	// maxOrigins bounds the search along a chain of clones and rollbacks.
	maxOrigins = 16
)

// rows has the keys FAMILY/LEAF.
const rows table.Table[row] = "leaf-hashes"

type row struct {
	Family   layout.VolumeID `cbor:"1,keyasint"` // identifies the volume across rollbacks
	Versions []version       `cbor:"2,keyasint"` // newest first
}

type version struct {
	Locations []byte `cbor:"1,keyasint"`
	HashV1    []byte `cbor:"2,keyasint"`
	BlocksV1  uint64 `cbor:"3,keyasint"`
	HashV2    []byte `cbor:"4,keyasint"`
	BlocksV2  uint64 `cbor:"5,keyasint"`
}

func prefixOf(family layout.VolumeID) string { return fmt.Sprintf("%016x/", uint64(family)) }

func keyOf(family layout.VolumeID, leaf *pb.LeafKey) string {
	return fmt.Sprintf("%s%x", prefixOf(family), leaf.GetNumber())
}

func (r row) find(leaf *pb.LeafKey) *pb.Leaf {
	for _, v := range r.Versions {
		if bytes.Equal(v.Locations, leaf.GetLocations()) {
			return &pb.Leaf{Key: leaf, HashV1: v.HashV1, BlocksV1: v.BlocksV1, HashV2: v.HashV2, BlocksV2: v.BlocksV2}
		}
	}
	return nil
}

// Service implements pb.LeafHashesServer.
type Service struct {
	pb.UnimplementedLeafHashesServer
	Store *consensus.Store
}

// FindLeafHashes implements pb.LeafHashesServer.
func (s *Service) FindLeafHashes(ctx context.Context, r *pb.FindLeafHashesRequest) (*pb.FindLeafHashesReply, error) {
	if err := checkCount(len(r.Keys)); err != nil {
		return nil, err
	}
	view, err := s.Store.Read(ctx)
	if err != nil {
		return nil, err
	}
	families := lineage(view, layout.SnapshotID(r.Snapshot))
	reply := &pb.FindLeafHashesReply{}
	for _, key := range r.Keys {
		for _, family := range families {
			stored, _ := rows.Get(view, keyOf(family, key))
			if leaf := stored.find(key); leaf != nil {
				reply.Leaves = append(reply.Leaves, leaf)
				break
			}
		}
	}
	return reply, nil
}

// lineage returns the family of a snapshot, and those that it descends from.
func lineage(view *state.View, id layout.SnapshotID) (families []layout.VolumeID) {
	for range maxOrigins {
		snapshot, exists := view.SnapshotByID(id)
		if !exists {
			break
		}
		families = append(families, snapshot.Family)
		branch, _ := view.Volume(snapshot.Volume)
		id = branch.Origin
	}
	return slices.Compact(families)
}

// StoreLeafHashes implements pb.LeafHashesServer.
func (s *Service) StoreLeafHashes(ctx context.Context, r *pb.StoreLeafHashesRequest) (*pb.StoreLeafHashesReply, error) {
	if err := checkCount(len(r.Leaves)); err != nil {
		return nil, err
	}
	return &pb.StoreLeafHashesReply{}, s.Store.Update(ctx, 0, func(tx *consensus.Tx) error {
		tag, exists := tx.View.SnapshotByID(layout.SnapshotID(r.Snapshot))
		if !exists {
			return nil
		}
		for _, leaf := range r.Leaves {
			if !leaf.Valid() {
				return errs.New(errs.InvalidArgument, "", "a hash of leaf %d has the wrong length", leaf.GetKey().GetNumber())
			}
			key := keyOf(tag.Family, leaf.Key)
			stored, _ := rows.Get(tx, key)
			if stored.find(leaf.Key) != nil {
				continue
			}
			newest := version{leaf.Key.Locations, leaf.HashV1, leaf.BlocksV1, leaf.HashV2, leaf.BlocksV2}
			versions := slices.Insert(stored.Versions, 0, newest)
			rows.Put(tx, key, row{tag.Family, versions[:min(len(versions), maxVersions)]})
		}
		return nil
	})
}

func checkCount(leaves int) error {
	if leaves > pb.MaxLeaves {
		return errs.New(errs.TooLarge, "", "the request has %d leaves, and at most %d are allowed", leaves, pb.MaxLeaves)
	}
	return nil
}
