package main

// This file has the steps of W1, the volume's first writer. Stripe q has seq q+1, g is a segment, and i a
// server.

// advance acknowledges and flushes as many stripes as the rules allow.
func (m *model) advance(s *state) {
	for s.acked < s.started && m.stored(s, int(s.acked)) {
		s.acked++
	}
	for s.flushed < s.acked && m.flushable(s, int(s.flushed)) {
		s.flushed++
	}
}

// count returns how many participants of stripe q's current copy gave the reply.
func (m *model) count(s *state, q int, r reply) (n int) {
	for i := range m.servers() {
		if m.participants(q).has(i) && s.replies[s.segmentOf[q]][q][i] == r {
			n++
		}
	}
	return n
}

func (m *model) stored(s *state, q int) bool { return m.count(s, q, replyNone) == 0 }

// settled reports whether each participant has synced stripe q or is known to have lost it.
func (m *model) settled(s *state, q int) bool {
	return m.count(s, q, replySynced)+m.count(s, q, replyLost) == m.participants(q).size()
}

func (m *model) flushable(s *state, q int) bool {
	durable := m.count(s, q, replySynced)
	if durable == m.participants(q).size() {
		return true
	}
	g := int(s.segmentOf[q])
	sealed := s.sealed.has(g) && s.seals[g].has(q)
	return !m.retain && m.settled(s, q) && durable >= m.needed(q) && (sealed || !m.flushWait)
}

func (o *steps) startStripe(s state) {
	q := int(s.started)
	if q == o.stripes() {
		return
	}
	g := q % 2
	if s.abandoned.has(g) || s.sealed.has(g) {
		g = failoverSegment
	}
	if s.sealed.has(g) {
		return
	}
	s.segmentOf[q] = uint8(g)
	s.started++
	o.add(s, "W1 starts seq %d (%c) in segment %d", q+1, o.kinds[q], g)
}

// storeUnits delivers an append, including a delayed one to a segment that W1 has left.
func (o *steps) storeUnits(s state) {
	for q := range int(s.started) {
		for g := range segments {
			if g != q%2 && g != int(s.segmentOf[q]) {
				continue
			}
			for i := range o.servers() {
				fenced := s.fence[i] > 1 || s.substituted(g, i) && s.epoch > 1
				if !o.participants(q).has(i) || s.replies[g][q][i] != replyNone || s.shardLost(g, i) || fenced {
					continue
				}
				t := s
				t.units[g][q][i] = unsynced
				t.replies[g][q][i] = reply(1 + s.incarnation[i])
				o.add(t, "server %d stores seq %d in segment %d, unsynced", i, q+1, g)
			}
		}
	}
}

// sync makes a server's units durable. W1 learns that a unit is lost if the server has
// restarted since it stored the unit.
func (o *steps) sync(s state, i int) {
	if (s.dead.has(i) || s.fence[i] > 1) && (!s.replaced.has(i) || s.epoch > 1) {
		return
	}
	t := s
	for g := range segments {
		if s.shardLost(g, i) {
			continue
		}
		for q := range o.stripes() {
			if t.units[g][q][i] == unsynced {
				t.units[g][q][i] = synced
			}
			switch r := &t.replies[g][q][i]; {
			case *r == reply(1+s.incarnation[i]):
				*r = replySynced
			case r.awaitsSync():
				*r = replyLost
			}
		}
	}
	if t != s {
		o.add(t, "W1 syncs server %d", i)
	}
}

// timeOut makes W1 treat a server as failed, whether or not it is.
func (o *steps) timeOut(s state, i int) {
	t := s
	for g := range failoverSegment {
		for q := range o.stripes() {
			if t.replies[g][q][i].awaitsSync() {
				t.replies[g][q][i] = replyLost
			}
		}
	}
	if s.epoch == 1 && t != s {
		o.addRare(t, "W1 times out on server %d", i)
	}
}

// failOver appends the unflushed stripes of segment g again, under the same seqs.
func (o *steps) failOver(s state, g int) {
	if s.abandoned.has(g) || s.epoch > 1 || s.abandoned != 0 && s.replaced != s.dead {
		return
	}
	t := s
	for q := s.flushed; q < s.started; q++ {
		if int(s.segmentOf[q]) == g {
			t.segmentOf[q] = failoverSegment
		}
	}
	if t != s {
		t.abandoned, t.replaced = s.abandoned.with(g), s.dead
		o.addRare(t, "W1 fails over from segment %d to segment %d", g, failoverSegment)
	}
}

func (m *model) maySeal(s *state, g int) bool {
	return !s.sealed.has(g) && (s.epoch == 1 || !m.raftEpoch)
}

// sealFlushed seals an abandoned segment at its flushed stripes.
func (o *steps) sealFlushed(s state, g int) {
	if !o.maySeal(&s, g) || !s.abandoned.has(g) {
		return
	}
	s.sealed, s.seals[g] = s.sealed.with(g), 0
	for q := range int(s.flushed) {
		if int(s.segmentOf[q]) == g {
			s.seals[g] = s.seals[g].with(q)
		}
	}
	o.addRare(s, "W1 seals segment %d with seqs %s", g, s.seals[g].seqs())
}

// sealAcknowledged is failover without the rule retain: the seal keeps the stripes that all
// participants have stored, and only the others are appended again.
func (o *steps) sealAcknowledged(s state, g int) {
	if !o.maySeal(&s, g) || s.started == 0 || s.sealed&first(failoverSegment) != 0 && s.replaced != s.dead {
		return
	}
	s.sealed, s.seals[g], s.replaced = s.sealed.with(g), 0, s.dead
	for q := range int(s.started) {
		switch {
		case int(s.segmentOf[q]) != g:
		case !o.stored(&s, q):
			s.segmentOf[q] = failoverSegment
		case o.sealSync && !o.settled(&s, q):
			return
		default:
			s.seals[g] = s.seals[g].with(q)
		}
	}
	o.addRare(s, "W1 seals segment %d with seqs %s and fails over", g, s.seals[g].seqs())
}
