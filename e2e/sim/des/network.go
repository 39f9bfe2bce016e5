package des

import "time"

// Node is an endpoint in the network: a metadata server, a chunk server or a client.
type Node int

// Kind is what a message is about; faults may hit some kinds only.
type Kind uint8

const (
	KindMeta Kind = iota
	KindAppend
	KindRead
	KindSync
	KindControl // fence, create, finalize, delete, heartbeat
	Kinds
)

// Network carries messages with loss, delay, duplication and partitions.
type Network struct {
	l       *Loop
	Blocked map[[2]Node]bool         // from, to
	slow    map[Node]time.Duration   // added to each message of a node
	Faults  [Kinds]Faults            // per kind
	epochs  map[Node]int             // incarnation of each node's process; messages to an old one are lost
	Lost    func(k Kind, reply bool) // called for each lost message
}

// Faults is how many of 1000 messages are lost, duplicated and delayed.
type Faults struct{ Lose, Duplicate, Delay int }

// NewNetwork returns a Network without faults.
func NewNetwork(l *Loop) *Network {
	return &Network{l: l, Blocked: map[[2]Node]bool{}, slow: map[Node]time.Duration{}, epochs: map[Node]int{}, Lost: func(Kind, bool) {}}
}

const (
	LeastDelay = 40 * time.Microsecond
	UsualDelay = 300 * time.Microsecond
	longDelay  = 400 * time.Millisecond
)

// Heal ends all partitions and faults.
func (n *Network) Heal() {
	clear(n.Blocked)
	clear(n.slow)
	n.Faults = [Kinds]Faults{}
}

// Send carries a message; deliver runs at the other end, once, twice or never.
func (n *Network) Send(from, to Node, k Kind, reply bool, deliver func()) {
	w := &n.Faults[k]
	if n.Blocked[[2]Node{from, to}] || n.l.Chance(w.Lose) {
		n.Lost(k, reply)
		return
	}
	n.carry(from, to, w, deliver)
	if n.l.Chance(w.Duplicate) {
		n.carry(from, to, w, deliver)
	}
}

func (n *Network) carry(from, to Node, w *Faults, deliver func()) {
	d := n.l.Between(LeastDelay, UsualDelay) + n.slow[from] + n.slow[to]
	if n.l.Chance(w.Delay) {
		d += n.l.Between(0, longDelay)
	}
	incarnation := n.epochs[to]
	n.l.After(d, func() {
		if n.epochs[to] == incarnation {
			deliver()
		}
	})
}

// Restarted drops the messages in flight to a node's previous incarnation.
func (n *Network) Restarted(at Node) { n.epochs[at]++ }
