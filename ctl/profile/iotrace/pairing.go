package iotrace

import "strings"

// maxHeld is how many later requests may start before pairing stops waiting for a request's completion.
const maxHeld = 1 << 16

// pairing finds the completion of each block request. The kernel merges and splits requests,
// so one C event may complete several Q events, or a part of one.
type pairing struct {
	// startsAt is the action that counts as the start of a request: Q, or in a trace that was
	// filtered, the earliest stage that it has.
	startsAt byte
	held     []*request       // in the order of their start
	waiting  map[place][]part // by where the part begins, oldest first
}

type place struct {
	offset int64
	device int32
	op     Op
}

// part is a range of a request that has not completed.
type part struct {
	request *request
	length  int64
}

type request struct {
	Record
	parts    int     // the number of parts that have not completed
	offsets  []int64 // the offsets at which its parts have begun, besides Offset
	failed   bool
	released bool
}

func (p *pairing) handle(action byte, e event) {
	const stages = "CDQ"
	if strings.IndexByte(stages, action) > strings.IndexByte(stages, p.startsAt) {
		// What came before belongs to requests that were in flight when tracing began.
		*p = pairing{startsAt: action, waiting: map[place][]part{}}
	}
	switch action {
	case p.startsAt:
		p.start(e, action != 'C')
	case 'C':
		p.complete(e)
	case 'X':
		p.split(e)
	}
}

func (p *pairing) start(e event, wait bool) {
	if e.preflush && e.op != OpFlush {
		p.held = append(p.held, &request{Record: Record{Start: e.at, Latency: NoLatency, File: e.device, Op: OpFlush}})
	}
	r := &request{Record: Record{Start: e.at, Latency: NoLatency, Offset: e.offset, Length: e.length, File: e.device, Op: e.op}, failed: e.failed}
	p.held = append(p.held, r)
	if wait {
		p.put(r, e.offset, e.length)
	}
}

func (p *pairing) put(r *request, offset, length int64) {
	at := place{offset, r.File, r.Op}
	p.waiting[at] = append(p.waiting[at], part{r, length})
	r.parts++
	if offset != r.Offset {
		r.offsets = append(r.offsets, offset)
	}
}

// take removes up to length bytes from the newest part that begins at a place. It takes the newest
// so that a lost completion does not shift the latency of all later requests there.
func (p *pairing) take(at place, length int64) (taken part, ok bool) {
	for !ok && len(p.waiting[at]) > 0 {
		list := p.waiting[at]
		taken = list[len(list)-1]
		ok = !taken.request.released
		p.set(at, list[:len(list)-1])
	}
	if !ok {
		return part{}, false
	}
	taken.request.parts--
	if taken.length > length {
		p.put(taken.request, at.offset+length, taken.length-length)
		taken.length = length
	}
	return taken, true
}

func (p *pairing) set(at place, list []part) {
	if len(list) == 0 {
		delete(p.waiting, at)
	} else {
		p.waiting[at] = list
	}
}

func (p *pairing) split(e event) {
	if first, ok := p.take(place{e.offset, e.device, e.op}, max(e.length, sectorBytes)); ok {
		p.put(first.request, e.offset, first.length)
	}
}

func (p *pairing) complete(e event) {
	for {
		done, ok := p.take(place{e.offset, e.device, e.op}, e.length)
		if !ok {
			return
		}
		r := done.request
		r.failed = r.failed || e.failed
		if r.parts == 0 {
			r.Latency = max(0, e.at-r.Start)
		}
		e.offset, e.length = e.offset+done.length, e.length-done.length
		if e.length == 0 {
			return
		}
	}
}

// release emits the oldest requests that have completed or exceed maxHeld. If all is set, it emits every
// request.
func (p *pairing) release(emit func(r Record, failed bool) error, all bool) error {
	for len(p.held) > 0 && (all || len(p.held) > maxHeld || p.startsAt == 'Q' && p.held[0].parts == 0) {
		r := p.held[0]
		p.held[0], p.held, r.released = nil, p.held[1:], true
		if r.parts > 0 {
			p.forget(r)
		}
		if err := emit(r.Record, r.failed); err != nil {
			return err
		}
	}
	return nil
}

// forget drops the parts of a released request. A part that is queued behind a part of an unreleased
// request is dropped later, when that request is released.
func (p *pairing) forget(r *request) {
	for _, offset := range append(r.offsets, r.Offset) {
		at := place{offset, r.File, r.Op}
		list := p.waiting[at]
		for len(list) > 0 && list[0].request.released {
			list = list[1:]
		}
		p.set(at, list)
	}
}
