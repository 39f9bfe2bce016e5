package verbs

import (
	"fmt"
	"net/netip"

	"strake/internal/network/rdma/flow"
)

// Port is an address of a local adapter.
type Port struct {
	Device   string
	Number   int
	GIDIndex int
	GID      netip.Addr
	// PKey is the entry at PKeyIndex in the port's table of InfiniBand partition keys. Both are 0 on Ethernet.
	PKey      uint16
	PKeyIndex int
}

// String returns DEVICE:PORT:GID.
func (p Port) String() string { return fmt.Sprintf("%s:%d:%d", p.Device, p.Number, p.GIDIndex) }

// Endpoint is what a peer needs to connect to a queue pair. Its JSON is part of the protocol.
type Endpoint struct {
	GID      netip.Addr `json:"gid"`
	LID      uint16     `json:"lid,omitempty"` // 0 on Ethernet
	Pair     uint32     `json:"qp"`
	Sequence uint32     `json:"psn"`
	MTU      int        `json:"mtu"` // bytes of payload in a packet

	NeedsGRH bool   `json:"grh,omitempty"`  // an InfiniBand port that works only with a global route header
	PKey     uint16 `json:"pkey,omitempty"` // Port.PKey
}

// Path says how a queue pair sends to its peer. It cannot be changed later.
type Path struct {
	Peer         Endpoint
	Global       bool // packets have a global route header, which on RoCE v2 is the IP header
	DSCP         uint8
	ServiceLevel uint8 // on Ethernet, the priority
	PKeyIndex    int   // replaces that of the Port
}

// Completion is either Sends sends that the peer has acknowledged, or one received message.
type Completion struct{ Sends, Length, Credits int }

// Queue is a queue pair. Wait and Interrupt may run concurrently with the other methods, which run one at a
// time.
type Queue interface {
	// Memory is flow.Bytes long, and valid until Close.
	Memory() []byte
	Endpoint() Endpoint
	// Connect makes the queue pair ready to send.
	Connect(path Path) error
	Post(work flow.Work) error
	// Poll appends all completions to list. An error applies after those completions, and is permanent.
	Poll(list []Completion) ([]Completion, error)
	// Wait blocks until there may be completions that no Poll since the previous Wait has returned.
	Wait() error
	// Interrupt makes this and every later Wait fail.
	Interrupt()
	// Close releases everything. No Wait may be running.
	Close()
}
