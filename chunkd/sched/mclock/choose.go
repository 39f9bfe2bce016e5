package mclock

import "time"

// Next returns the request to dispatch, or nil. If it returns nil and a positive wait, the caller must call
// it again after that time, even if nothing else happens. A request with Late set must not be run. After
// any other call, call Next until it returns nil.
func (c *Core) Next(now time.Duration) (r *Request, wait time.Duration) {
	if c.waiting == 0 {
		c.noteSaturation(now, false)
		return nil, 0
	}
	c.promote(now)
	f, reserved := (*flow)(nil), false
	extra := c.running-c.extra >= c.width.allows()
	if extra {
		f, wait = c.urgent(now)
	} else {
		f, reserved = c.pick(now)
		if f == nil {
			wait = max(1, c.soonest()-now)
		}
	}
	if f == nil {
		c.noteSaturation(now, extra)
		return nil, wait
	}
	from := f.served()
	r = from.queue.first
	c.dequeue(from, r)
	if lat := c.latency(r); r.Deadline != 0 && now+lat.average > r.Deadline {
		c.refuseLate(now, r, f, lat)
		r.state, r.flow, r.Late = idle, nil, true
		c.noteIdle(now, from)
	} else {
		c.dispatch(now, f, r, reserved)
		r.extra = extra
		if extra {
			c.extra++
		} else {
			c.stuckSince = c.stuckFrom(now)
		}
	}
	c.place(now, from)
	return r, 0
}

// promote makes throttled flows eligible again once their limit and ceiling allow their next request.
func (c *Core) promote(now time.Duration) {
	for f, at := c.heaps[byLimit].top(); f != nil && at <= int64(now); f, at = c.heaps[byLimit].top() {
		c.place(now, f)
	}
}

// urgent returns a flow that may be dispatched beyond the width, or else how long to wait before checking
// again. The flow's class must have a latency target, and no other request may have started or ended for
// the duration of the target. Without this, one slow write would block everything at a width of one. A
// single request that is next in order does not wait at all, since it overtakes nothing.
func (c *Core) urgent(now time.Duration) (f *flow, wait time.Duration) {
	f, _ = c.heaps[byUrgency].top()
	if f == nil || c.extra >= extraWidth {
		return nil, 0
	}
	if left := c.stuckSince + c.target - now; left > 0 && !c.isSoleNext(now, f) {
		return nil, left
	}
	return f, 0
}

// stuckFrom returns the time from which the requests within the width count as stuck. It adds time for each
// request that runs beyond the width. Otherwise the delay that one extra request causes would justify
// dispatching the next.
func (c *Core) stuckFrom(now time.Duration) time.Duration {
	return now + time.Duration(c.extra)*c.target
}

// isSoleNext reports whether a flow has a single request that is next by weight, while no other flow's reservation
// is due and nothing runs beyond the width.
func (c *Core) isSoleNext(now time.Duration, f *flow) bool {
	share, _ := c.heaps[byWeight].top()
	due, at := c.heaps[byReserve].top()
	return f == share && f.backlog+f.running == 1 && c.extra == 0 && (due == nil || due.root() == f || at > int64(now-c.reserveLag))
}

// pick chooses the flow to serve. That is the flow whose reservation has been due longest, or else the one with
// the smallest weight tag (P in doc.go) among those within their limits. It returns nil if all flows must wait.
func (c *Core) pick(now time.Duration) (f *flow, reserved bool) {
	due, at := c.heaps[byReserve].top()
	share, _ := c.heaps[byWeight].top()
	if due == nil || at > int64(now-c.reserveLag) {
		return share, false
	}
	c.updateReserveLag(now, time.Duration(at))
	if share != nil && share != due {
		first := share.served().queue.first
		if c.reservedTime >= (floorShare-1)*c.costs.ofRequest(first) {
			return share, false
		}
	}
	return due, true
}

// updateReserveLag sets back the clock against which reservation tags are compared, so that first, the
// earliest tag, is overdue by at most catchUp. All tags shift equally, so that reservations shrink in
// proportion if they cannot all be met.
func (c *Core) updateReserveLag(now, first time.Duration) {
	c.reserveLag = max(c.reserveLag, now-first-catchUp)
}

// soonest returns the earliest time at which a waiting flow becomes eligible.
func (c *Core) soonest() time.Duration {
	at := int64(1<<63 - 1)
	if f, key := c.heaps[byLimit].top(); f != nil {
		at = key
	}
	if f, key := c.heaps[byReserve].top(); f != nil {
		at = min(at, key+int64(c.reserveLag))
	}
	return time.Duration(at)
}
