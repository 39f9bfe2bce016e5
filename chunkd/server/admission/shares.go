package admission

import "container/list"

// Memory is shared by dynamic thresholds, like the packet buffer of a network switch: the more memory a
// user holds, the more it must leave free. A request is admitted while
//
//	classBytes + flowBytes + queueBytes + connectionBytes < alpha * freeBytes
//
// The terms on the left are the bytes already held by the request's class, flow, queue and connection.
// There is one queue for each Line, which is a combination of flow, job and kind of request. So no class
// gets more than two thirds of the memory that the other classes do not use. Within a class, a tenant that
// holds little memory is still admitted when a tenant that holds a lot must wait. The same applies to jobs
// and connections. Nothing needs to be set aside for classes or tenants that are idle. The request's own
// size does not count, or small requests could starve a large one.

const (
	alpha = 2
	// maxReadBytes bounds the reads that one Line has in the scheduler, which serves a flow in the order of
	// arrival. It is enough to keep a drive busy. Further reads wait here, where connections are served
	// round-robin. The scheduler's own admission limit puts a similar bound on writes.
	maxReadBytes = 16 << 20
	// In each round of deficit round robin, a connection gets roundBytes, in at most roundRequests requests.
	roundBytes, roundRequests = 256 << 10, 16
	// crowdedAt is the number of waiting connections at which a Line counts as crowded. It is high enough for a
	// few clients with several connections each, which they need to keep a fast drive busy.
	crowdedAt = 12
	// firstSweep is the least number of accounts at which idle ones are dropped.
	firstSweep = 1024
)

// shares records which accounts hold a device's memory, and which wait for it. It has no lock.
type shares struct {
	size, held int64
	maxReads   int // most reads that one Line may have in the scheduler
	waiting    int // number of waiting tickets

	byClass  [256]int64
	flows    map[Flow]*flowShare
	queues   map[Line]*queue
	accounts map[accountKey]*account
	sweepAt  int
	active   list.List // the queues with waiting tickets, as *queue
}

type flowShare struct{ held int64 }

// queue is the state of a Line.
type queue struct {
	Line
	flow *flowShare
	held int64
	// reads and readBytes count what is admitted and not yet served.
	reads     int
	readBytes int64
	active    list.List     // the accounts with waiting tickets, as *account
	elem      *list.Element // in shares.active, while active is not empty
}

type accountKey struct {
	Line
	connection uint64
}

// account is one connection's part of a queue.
type account struct {
	queue   *queue
	held    int64
	tickets []*Ticket
	// used is how many of this round's roundBytes the account has used. An account that exceeds them skips
	// later rounds to compensate.
	used int
	elem *list.Element // in queue.active, while there are tickets
}

func (q *queue) crowded() bool { return q.active.Len() >= crowdedAt }

// crowded reports whether any Line of a flow is crowded.
func (s *shares) crowded(flow Flow) bool {
	for elem := s.active.Front(); elem != nil; elem = elem.Next() {
		if q := elem.Value.(*queue); q.Flow == flow && q.crowded() {
			return true
		}
	}
	return false
}

// accountOf finds or creates an account. Idle ones are kept for a while, so that a request allocates nothing.
func (s *shares) accountOf(c Claim) *account {
	key := accountKey{c.Line, c.Connection}
	if a := s.accounts[key]; a != nil {
		return a
	}
	if len(s.accounts) >= s.sweepAt {
		s.sweep()
	}
	if s.flows[c.Flow] == nil {
		s.flows[c.Flow] = &flowShare{}
	}
	if s.queues[c.Line] == nil {
		s.queues[c.Line] = &queue{Line: c.Line, flow: s.flows[c.Flow]}
	}
	a := &account{queue: s.queues[c.Line]}
	s.accounts[key] = a
	return a
}

// sweep keeps only the accounts that are in use, with their queues and flows.
func (s *shares) sweep() {
	old := s.accounts
	s.accounts, s.queues, s.flows = map[accountKey]*account{}, map[Line]*queue{}, map[Flow]*flowShare{}
	for key, a := range old {
		if a.held > 0 || len(a.tickets) > 0 {
			s.accounts[key], s.queues[key.Line], s.flows[key.Flow] = a, a.queue, a.queue.flow
		}
	}
	s.sweepAt = max(2*len(s.accounts), firstSweep)
}

// charge adds to what an account holds. The bytes may be negative.
func (s *shares) charge(a *account, bytes int64) {
	a.held += bytes
	a.queue.held += bytes
	a.queue.flow.held += bytes
	s.byClass[a.queue.Class] += bytes
	s.held += bytes
}

// threshold returns how much an account of a queue may hold before its requests wait.
func (s *shares) threshold(q *queue) int64 {
	switch {
	case s.byClass[q.Class] == 0:
		return 1 // A class that holds no memory is always admitted (I3 in doc.go).
	case q.reads >= s.maxReads || q.readBytes >= maxReadBytes:
		return 0
	}
	return alpha*(s.size-s.held) - s.byClass[q.Class] - q.flow.held - q.held
}

func (s *shares) admits(a *account) bool { return a.held < s.threshold(a.queue) }

func (s *shares) enqueue(t *Ticket) {
	a := s.accountOf(t.Claim)
	q := a.queue
	if q.active.Len() == 0 {
		q.elem = s.active.PushBack(q)
	}
	if len(a.tickets) == 0 {
		a.elem, a.used = q.active.PushBack(a), 0
	}
	t.waitsIn, a.tickets = a, append(a.tickets, t)
	s.waiting++
}

func (s *shares) dequeue(t *Ticket) {
	a, q := t.waitsIn, t.waitsIn.queue
	t.waitsIn, a.tickets = nil, without(a.tickets, t)
	s.waiting--
	if len(a.tickets) == 0 {
		q.active.Remove(a.elem)
	}
	if q.active.Len() == 0 {
		s.active.Remove(q.elem)
	}
}

// next returns the ticket to admit, or nil if all must wait. The queues are served round-robin.
func (s *shares) next() *Ticket {
	for elem := s.active.Front(); elem != nil; elem = elem.Next() {
		q := elem.Value.(*queue)
		if t := q.next(s.threshold(q)); t != nil {
			s.active.MoveToBack(elem)
			return t
		}
	}
	return nil
}

// next chooses among the accounts below a threshold by deficit round robin, which gives them equal bytes.
func (q *queue) next(threshold int64) *Ticket {
	for skipped := 0; threshold > 0 && skipped < q.active.Len(); {
		a := q.active.Front().Value.(*account)
		switch {
		case a.held >= threshold:
			skipped++
		case a.used >= roundBytes:
			a.used -= roundBytes
			skipped = 0
		default:
			t := a.tickets[0]
			a.used += max(t.Bytes, roundBytes/roundRequests)
			return t
		}
		q.active.MoveToBack(a.elem)
	}
	return nil
}
