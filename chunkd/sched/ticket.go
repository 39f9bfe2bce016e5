package sched

import "strake/chunkd/sched/mclock"

// Ticket is a request for a dispatch slot that waits without a goroutine. The caller owns its memory and
// sets Tag and Ready. It may reuse the ticket after Finish, after Ready reported an error, or
// after Cancel returned true.
//
// A queued ticket has no timer: its deadline is checked when it is submitted and when it is about to be
// dispatched. Use Cancel to withdraw it earlier.
type Ticket struct {
	Tag Tag
	// Ready is called once for each Submit, with no lock held: by Submit if the device has room,
	// and otherwise by whichever call makes room. It must not block. With a nil error the work
	// may start, and Finish must follow. The errors are those of Do.
	Ready func(error)
	// State is the device's state for this tag, as of Finish.
	State State

	request mclock.Request // the ticket's place in a QoS
	waiter  waiter         // its place in a FIFO
	err     error          // for Ready
	next    *Ticket        // in a readyList
}

// readyList collects the tickets that are decided under a scheduler's lock, so that their owners
// can be called after it is released.
type readyList struct{ first, last *Ticket }

func (l *readyList) add(t *Ticket, err error) {
	t.err, t.next = err, nil
	if l.last == nil {
		l.first = t
	} else {
		l.last.next = t
	}
	l.last = t
}

// take empties the list and returns what it held.
func (l *readyList) take() readyList {
	taken := *l
	*l = readyList{}
	return taken
}

// notify calls the owners in order.
func (l readyList) notify() {
	for t := l.first; t != nil; {
		next := t.next // Ready may reuse the ticket
		t.Ready(t.err)
		t = next
	}
}
