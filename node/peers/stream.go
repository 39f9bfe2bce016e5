package peers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/node/agent/cached"
	"strake/node/peers/route"
	"strake/proto/agent/peerpb"
	"strake/proto/pb"
)

// agentRoles are the roles that an agent's certificate can have.
const agentRoles = identity.Node | identity.Client | identity.Admin

// stream is a supplier that reads from a peer. Its errors are of type *peerFailure.
type stream struct {
	cancel  context.CancelFunc
	replies chan *peerpb.ReadLeafReply // closed after err is set
	err     error                      // why the call ended; io.EOF if the peer vouches for the bytes
	pending []byte                     // received, but not returned yet
	buf     []byte
	parts   int // how many were asked of it

	// The peer is judged after each period. Only the time spent waiting for it counts, so that this
	// agent's own disk does not make it look slow.
	peer    string
	pace    *pace
	probe   func()        // runs before a peer is judged
	length  time.Duration // of a period
	grace   int           // how many slow periods in a row a peer may have that waits for its source
	strikes int           // how many it has had
	period
}

type period struct {
	began    reading
	waited   time.Duration
	upstream time.Duration // the part of waited in which the peer waited for its own source
}

// openStream asks a peer for the missing parts of the leaf. close must follow.
func (f *leafFetch) openStream(ctx context.Context, source route.Source) *stream {
	ctx, cancel := context.WithCancel(ctx)
	members, missing, node := f.offer.members, f.missing(), f.offer.node
	self := members.List().Self
	request := &peerpb.ReadLeafRequest{Tag: uint64(f.offer.id), Proof: members.Proof(), Ranges: rangesOf(missing), Class: f.class, Ticket: uint64(self.Ticket)}
	s := &stream{cancel: cancel, replies: make(chan *peerpb.ReadLeafReply, 1), peer: source.Address, pace: &f.sources.pace,
		length: source.Wait, grace: f.search.grace, period: period{began: f.sources.pace.read(source.Address)}}
	s.probe = func() {
		if self.Rank == 1 {
			s.pace.probeCell(ctx, f.volume, f.offer.tag.Class, missing)
		}
	}
	dscp := node.marks.lookUp(ctx, f.offer.tag.Cell, f.class, nil)
	go func() {
		defer close(s.replies)
		s.err = node.call(ctx, source.Address, dscp, request, s.replies)
	}()
	return s
}

func rangesOf(parts []cached.Part) (ranges []*peerpb.Range) {
	for _, p := range parts {
		if last := len(ranges) - 1; last >= 0 && ranges[last].Offset+ranges[last].Length == p.Offset {
			ranges[last].Length += p.Len()
		} else {
			ranges = append(ranges, &peerpb.Range{Offset: p.Offset, Length: p.Len()})
		}
	}
	return ranges
}

// call makes one call on a connection of its own. A handshake costs little beside a leaf, and the connection can
// then carry the mark of one class. It returns io.EOF if the call succeeds.
func (n *Node) call(ctx context.Context, address string, dscp uint8, request *peerpb.ReadLeafRequest, replies chan<- *peerpb.ReadLeafReply) error {
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := n.policy.DialServer(ctx, address, agentRoles)
		if err == nil {
			marker := network.NewMarker(conn)
			marker.Mark(dscp)
		}
		return conn, err
	}
	conn, err := grpc.NewClient("passthrough:///"+address, append(n.policy.DialOptions(), grpc.WithContextDialer(dial), grpc.WithReadBufferSize(ioBuffer))...)
	if err != nil {
		return err
	}
	defer conn.Close()
	call, err := peerpb.NewTransferClient(conn).ReadLeaf(ctx, request)
	for err == nil {
		var reply *peerpb.ReadLeafReply
		if reply, err = call.Recv(); err == nil {
			select {
			case replies <- reply:
			case <-ctx.Done():
				err = ctx.Err()
			}
		}
	}
	return pb.FromStatus(err)
}

func (s *stream) next(p cached.Part) ([]byte, error) {
	s.parts++
	want := int(p.Len())
	for s.buf = s.buf[:0]; len(s.buf) < want; {
		if len(s.pending) == 0 {
			err := s.receive()
			if err == io.EOF {
				err = &peerFailure{broken, io.ErrUnexpectedEOF}
			}
			if err != nil {
				return nil, err
			}
		}
		n := min(want-len(s.buf), len(s.pending))
		data := s.pending[:n]
		s.pending = s.pending[n:]
		if n == want {
			return data, nil
		}
		s.buf = append(s.buf, data...)
	}
	return s.buf, nil
}

// verdict waits for the end of a stream whose bytes have all arrived. It returns nil if the peer vouches for them.
// A peer that has the bytes can check them at once, so it gets no time to wait for its own source.
func (s *stream) verdict() error {
	timeout := time.After(route.AnswerWithin)
	for len(s.pending) == 0 {
		select {
		case reply, open := <-s.replies:
			switch {
			case open:
				s.pending = reply.Data
			case s.err == io.EOF:
				return nil
			default:
				return s.ending()
			}
		case <-timeout:
			return &peerFailure{broken, errors.New("it sent wrong bytes, and neither vouches for them nor withdraws them")}
		}
	}
	return &peerFailure{broken, errors.New("it sent more than was asked for")}
}

// receive waits for more bytes. It returns io.EOF at the regular end of the stream.
func (s *stream) receive() error {
	for len(s.pending) == 0 {
		if s.pace.markedSince(s.peer, s.began.at) {
			return &peerFailure{slow, errors.New("it was too slow with another leaf")}
		}
		if s.waited >= s.length {
			if err := s.judge(); err != nil {
				return err
			}
		}
		began := time.Now()
		select {
		case reply, open := <-s.replies:
			if !open {
				return s.ending()
			}
			if len(reply.Data)%layout.BlockSize != 0 {
				return &peerFailure{broken, errors.New("it sent a part of a block")}
			}
			s.pending = reply.Data
			s.pace.add(s.peer, len(reply.Data))
			s.period.add(reply, time.Since(began))
		case <-time.After(route.AnswerWithin):
			return &peerFailure{broken, fmt.Errorf("it has not responded for %v", route.AnswerWithin)}
		}
	}
	return nil
}

func (p *period) add(reply *peerpb.ReadLeafReply, waited time.Duration) {
	p.waited += waited
	if reply.Waiting {
		p.upstream += waited
	}
}

func (s *stream) ending() error {
	switch {
	case s.err == io.EOF:
		return io.EOF
	case errors.Is(s.err, errs.Conflict):
		return &peerFailure{retracted, s.err}
	case errors.Is(s.err, errs.NotFound):
		return &peerFailure{refused, s.err}
	}
	return &peerFailure{broken, s.err}
}

// judge ends a period, and fails if the peer has sent too little in it and in the one before. A single slow period
// may be due to lost packets.
func (s *stream) judge() error {
	last, now := s.period, s.pace.read(s.peer)
	s.pace.record(now.total-last.began.total, now.at.Sub(last.began.at))
	s.probe()
	s.period = period{began: s.pace.read(s.peer)}
	sent := now.ofPeer - last.began.ofPeer
	switch {
	case !s.pace.tooSlow(sent, last.waited):
		s.strikes = 0
	case s.strikes > 0 && last.upstream < last.waited/2:
		s.pace.markSlow(s.peer)
		return &peerFailure{slow, fmt.Errorf("it sent only %s in %v", layout.SizeText(uint64(sent)), last.waited.Round(time.Millisecond))}
	case s.strikes == s.grace:
		return &peerFailure{starved, errors.New("it waits too long for its own source")}
	default:
		s.strikes++
	}
	return nil
}

func (s *stream) close() {
	if now := s.pace.read(s.peer); now.total-s.began.total >= minSampleBytes {
		s.pace.record(now.total-s.began.total, now.at.Sub(s.began.at))
	}
	s.cancel()
	for range s.replies {
	}
}
