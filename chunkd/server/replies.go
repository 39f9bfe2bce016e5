package server

import "strake/internal/poison"

// inlineBytes bounds the payload of the replies that are sent by the goroutine that finished their reads. Copying
// that much delays the engine's other completions by some tens of microseconds.
const inlineBytes = 256 << 10

// finished queues a read for its reply. If no reply writer is running, it returns a function that starts
// one, which the caller must run.
func (s *reads) finished(r *request) (write func()) {
	poison.Handoff()
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.active) - 1
	last := s.active[n]
	s.active[r.place], last.place = last, r.place
	s.active[n], s.active = nil, s.active[:n]
	s.done = append(s.done, r)
	if s.writing {
		return nil
	}
	s.writing = true
	s.conn.jobs.Add(1)
	return s.start
}

// take returns the finished reads. If it returns nil, the writer must exit.
func (s *reads) take() []*request {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writing = len(s.done) > 0
	if !s.writing {
		return nil
	}
	return s.swap()
}

// takeShort is like take, but returns nil unless the replies fit into one short batch. Unlike with take,
// nil does not mean that the writer must exit.
func (s *reads) takeShort() []*request {
	s.mu.Lock()
	defer s.mu.Unlock()
	payload, inSlab := 0, 0
	for _, r := range s.done {
		n := r.read.Bytes()
		payload, inSlab = payload+n, inSlab+errorLen+len(r.headers) // errorLen also covers the checksums
		if n <= smallRead {
			inSlab += n
		}
	}
	if payload > inlineBytes || inSlab > slabLen {
		return nil
	}
	return s.swap()
}

// swap empties done, and returns what it held. mu is held.
func (s *reads) swap() []*request {
	clear(s.spare)
	s.done, s.spare = s.spare[:0], s.done
	return s.spare
}

// exitIfIdle reports whether no finished read is left. If so, the writer must exit.
func (s *reads) exitIfIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writing = len(s.done) > 0
	return !s.writing
}

// startReplies begins the writer's work on the goroutine that finished a read, usually the engine's, which saves
// a wake-up. It never blocks. Long replies, and writes that would block, are left to a new goroutine, so a peer
// that receives slowly holds up neither a device nor its engine.
func (s *reads) startReplies() {
	c := s.conn
	var list []*request
	if c.sock.CanTry() {
		list = s.takeShort()
	}
	if list == nil {
		go s.write()
		return
	}
	out := s.encode(list)
	if !c.tryFlush(out) {
		go func(n int) {
			s.send(out, n)
			s.writeReplies()
		}(len(list))
		return
	}
	s.send(out, len(list))
	if s.exitIfIdle() {
		c.jobs.Done()
	} else {
		go s.write()
	}
}

// writeReplies is the writer. It exits when no finished read is left.
func (s *reads) writeReplies() {
	defer s.conn.jobs.Done()
	for list := s.take(); list != nil; list = s.take() {
		s.send(s.encode(list), len(list))
	}
}

// encode returns a batch with the replies to finished reads. It writes the batch out whenever the next
// reply does not fit.
func (s *reads) encode(list []*request) *batch {
	c := s.conn
	out := c.srv.getBatch()
	for _, r := range list {
		_ = c.replyToRead(r, out) // a failed write closes the connection, which ends it
		c.srv.putRequest(r)
	}
	return out
}

// send writes what is left of a batch, and frees the request slots of n reads.
func (s *reads) send(out *batch, n int) {
	c := s.conn
	poison.Handoff()
	_ = c.flush(out)
	c.srv.putBatch(out)
	for range n {
		<-c.slots
		c.jobs.Done()
	}
}
