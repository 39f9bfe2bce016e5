package simclient

import (
	"google.golang.org/protobuf/proto"

	"strake/internal/layout"
	"strake/internal/task/fiber"
	"strake/proto/frame"
	"strake/proto/pb"
)

// World is the simulation as one process sees it. A callback never runs before the call that registered it
// has returned, or after the process has died. The network may lose or repeat a reply.
type World interface {
	fiber.Loop
	// MetaServers returns the number of metadata servers.
	MetaServers() int
	// Meta sends a request of package pb to a metadata server.
	Meta(server int, request proto.Message, done func(reply any, err error))
	// ServerAt returns the chunk server that has a data address.
	ServerAt(addr string) layout.ServerID
	// Chunk sends a request to a chunk server. If the connection fails, the reply is nil.
	Chunk(server layout.ServerID, request any, done func(reply *ChunkReply, err error))
}

// NotLeader is the answer of a metadata server that is not the leader.
type NotLeader struct{ Leader int } // -1 means that the leader is unknown

func (NotLeader) Error() string { return "this server does not lead" }

// Data requests to a chunk server. Control requests are those of package pb.
type (
	Append struct {
		Ref     frame.ShardRef
		Epoch   layout.Epoch
		Header  []byte
		Payload []byte
		Durable bool
		Digest  uint32 // the digest of the unit's block hashes
	}
	Read struct {
		Ref      frame.ShardRef
		Epoch    layout.Epoch
		Ranges   []frame.ReadRange
		Recovery bool
		Headers  bool // return stripe headers instead of checksums
		Bare     bool // return neither headers nor checksums
		Sums     bool // see frame.Request
	}
	Sync struct {
		Epoch       layout.Epoch
		Incarnation layout.Incarnation
		Device      layout.DeviceID
		Shards      []frame.ShardRef
	}
	List struct {
		Ref  frame.ShardRef
		From layout.Seq
		Most int
	}
	Ping struct{}
)

// ChunkReply is a chunk server's answer.
type ChunkReply struct {
	Incarnation layout.Incarnation
	Generation  layout.Generation
	Meta        []byte // Read: checksums or headers
	Sums        bool   // Read: Meta ends with block sums
	Bytes       []byte // Read and List
	Next        layout.Seq
	Fenced      []*pb.FenceReply
	Other       any // the reply to a request that no client makes
}
