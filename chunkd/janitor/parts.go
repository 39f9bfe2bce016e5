package janitor

import (
	"strake/chunkd/rebuild"
	"strake/chunkd/scrub"
	"strake/chunkd/store"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/pb"
)

type (
	// Store is what a Janitor needs of a device's store; *store.Store implements it.
	Store = rebuild.Store
	// Device is one of a server's devices.
	Device = rebuild.Device
	// Meta calls the metadata leader.
	Meta = scrub.Meta
	// Work runs a single rebuild without a Janitor, as the simulator does.
	Work = rebuild.Work
	// Sweep deletes one device's orphan shards without a Janitor, as the simulator does.
	Sweep = scrub.Sweep
	// Remote reads the shards of other chunk servers.
	Remote = rebuild.Remote
)

// Verify checks every unit of a shard against its header, reading the data with read. It
// returns the bytes read and, with an error, the offset of the first bad block.
func Verify(st Store, ref frame.ShardRef, read func(at layout.ShardOffset, buf []byte) error) (n int64, at layout.ShardOffset, err error) {
	return rebuild.Verify(&Device{Store: st}, ref, read)
}

// Scrubbed reports whether a scrub cycle reads a shard.
func Scrubbed(st store.Stat) bool { return scrub.Scrubbed(st) }

// Lacking returns a report for each listed shard that a store does not have in that generation.
func Lacking(s Store, list []*pb.ShardRef) []*pb.ShardReport { return scrub.Missing(s, list) }
