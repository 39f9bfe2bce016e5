package flow

import "strake/internal/errs"

// The sizes are part of the protocol: both ends must use the same values.
const (
	SlotSize = 32 << 10
	Slots    = 32
	Batch    = Slots / 4
	// Receives and Sends are the depths of the two queues.
	Receives = Slots + maxUpdates
	Sends    = Slots + maxUpdates
	// Bytes is the memory of one connection: the send buffers, and then the receive buffers.
	Bytes = (Slots + Receives) * SlotSize

	maxUpdates = Slots / Batch
)

// Span is a range of a connection's memory.
type Span struct{ Offset, Length int }

// Send is a message to post. An update has no data.
type Send struct {
	Data    Span
	Credits int
}

// Work is what the caller must post, the receives first: the sends may let the peer use them.
type Work struct {
	Receives []int // the offsets of buffers of SlotSize bytes
	Sends    []Send
}

// State is one end of a connection. It is not safe for concurrent use.
type State struct {
	credits int // data messages that the peer can take
	owed    int // credits that the peer has not been given back

	next         int        // the send buffer to fill next
	inFlight     ring[bool] // the sends that have not completed, oldest first; true for data
	dataInFlight int        // how many of them have data

	posted ring[int]  // the offsets of the receive buffers that the adapter has, in order
	unread ring[Span] // received data

	work Work
}

// New returns the state of a new connection. The first Work posts all receive buffers.
func New() *State {
	s := &State{credits: Slots}
	for i := range Receives {
		s.repost((Slots + i) * SlotSize)
	}
	return s
}

// Room returns the send buffers that can be filled now. They are contiguous, and the caller owns them until
// Commit.
func (s *State) Room() Span {
	return Span{s.next * SlotSize, min(s.credits, Slots-s.dataInFlight, Slots-s.next) * SlotSize}
}

// Commit sends the first n bytes of what Room returned.
func (s *State) Commit(n int) {
	for ; n > 0; n -= SlotSize {
		s.send(Span{s.next * SlotSize, min(n, SlotSize)})
		s.next = (s.next + 1) % Slots
		s.credits--
		s.dataInFlight++
	}
}

func (s *State) send(data Span) {
	s.work.Sends = append(s.work.Sends, Send{data, s.owed})
	s.inFlight.push(data.Length > 0)
	s.owed = 0
}

// Sent reports that the n oldest sends have completed.
func (s *State) Sent(n int) {
	for range n {
		if s.inFlight.pop() {
			s.dataInFlight--
		}
	}
}

// Flushed reports whether the peer's adapter has all committed data.
func (s *State) Flushed() bool { return s.dataInFlight == 0 }

// Received reports that the oldest posted buffer has a message. Error: Corrupt if the peer has broken the
// protocol, after which the connection must end.
func (s *State) Received(length, credits int) error {
	switch {
	case s.posted.len == 0 || length < 0 || length > SlotSize:
		return errs.New(errs.Corrupt, "", "a message of %d bytes fits no buffer", length)
	case credits < 0 || credits > Slots-s.credits:
		return errs.New(errs.Corrupt, "", "the peer returned %d credits, and was due at most %d", credits, Slots-s.credits)
	case length > 0 && s.unread.len+s.owed == Slots:
		return errs.New(errs.Corrupt, "", "the peer sent data without a credit")
	}
	s.credits += credits
	if offset := s.posted.pop(); length > 0 {
		s.unread.push(Span{offset, length})
	} else {
		s.repost(offset)
	}
	return nil
}

// Readable reports whether there is data for Unread.
func (s *State) Readable() bool { return s.unread.len > 0 }

// Unread appends the received data to list, in order. It stays valid until it is consumed.
func (s *State) Unread(list []Span) []Span {
	for i := range s.unread.len {
		list = append(list, *s.unread.at(i))
	}
	return list
}

// Consume drops the first n bytes of what Unread returned.
func (s *State) Consume(n int) {
	for n > 0 {
		first := s.unread.at(0)
		if n < first.Length {
			first.Offset, first.Length = first.Offset+n, first.Length-n
			return
		}
		n -= first.Length
		s.repost(s.unread.pop().Offset / SlotSize * SlotSize)
		s.owed++
	}
}

func (s *State) repost(offset int) {
	s.posted.push(offset)
	s.work.Receives = append(s.work.Receives, offset)
}

// Work returns what is to be posted. The caller calls it after Commit, Sent, Received and Consume, or
// several of them. The result is valid until the next of those.
func (s *State) Work() Work {
	if s.owed >= Batch && s.inFlight.len-s.dataInFlight < maxUpdates {
		s.send(Span{})
	}
	work := s.work
	s.work = Work{work.Receives[:0], work.Sends[:0]}
	return work
}

// ring is a queue that is large enough for either of a connection's queues.
type ring[T any] struct {
	items     [max(Sends, Receives)]T
	head, len int
}

func (r *ring[T]) at(i int) *T { return &r.items[(r.head+i)%len(r.items)] }

func (r *ring[T]) push(item T) {
	*r.at(r.len) = item
	r.len++
}

func (r *ring[T]) pop() T {
	item := *r.at(0)
	r.head, r.len = (r.head+1)%len(r.items), r.len-1
	return item
}
