package server

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/state"
	"strake/proto/pb"
)

// maxExplained bounds the segments that one explanation looks at.
const maxExplained = 1 << 17

// ExplainVolume implements pb.MetaServer.
func (s *Server) ExplainVolume(ctx context.Context, r *pb.ExplainVolumeRequest) (*pb.ExplainVolumeReply, error) {
	view, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	v, err := view.Resolve(refIn(r.GetTenant(), r.GetName(), 0))
	if err != nil {
		return nil, err
	}
	e := &explanation{view: view, up: s.alive.up, v: &v, name: layout.VolumeName{Tenant: v.Tenant, Volume: v.Name}.String()}
	reply := &pb.ExplainVolumeReply{Volume: volumeOut(view, &v)}
	s.tellLoss(view, view.Lost(s.alive.present), &v, reply.Volume)
	if w, ok := s.blocked.of(v.ID, time.Now()); ok {
		reply.Blocked = e.blocked(w)
	}
	e.recovery()
	e.segments(reply.Volume)
	own, cell := &conditions{}, &conditions{}
	s.checkHostsOf(view, &v, own)
	accepting := placement.New(placement.Of(view, s.alive.up, nil)).Accepting(s.refusingDevices(view))
	if e.servers(accepting) {
		s.checkRoom(view, []layout.Geometry{v.Geometry}, own)
	}
	s.checkPlacement(view, cell)
	e.conditions(own, cell)
	e.damage(view.Lost(s.alive.present))
	e.writer()
	e.losses()
	reply.Findings, reply.Healthy = slices.Concat(e.bad, e.warnings, e.good), len(e.bad) == 0
	return reply, nil
}

// explanation gathers what is to be said of one volume.
type explanation struct {
	view                *state.View
	up                  func(serverID) bool
	v                   *state.Volume
	name                string
	bad, warnings, good []*pb.Finding
}

func (e *explanation) wrong(hint, format string, args ...any) {
	e.bad = append(e.bad, &pb.Finding{Bad: true, Text: fmt.Sprintf(format, args...), Hint: hint})
}

func (e *explanation) well(format string, args ...any) {
	e.good = append(e.good, &pb.Finding{Text: fmt.Sprintf(format, args...)})
}

// blocked says for whom the writer waits.
func (e *explanation) blocked(w blockedWriter) *pb.Blocked {
	out := &pb.Blocked{Server: uint64(w.server), Ms: uint64(w.wait.Milliseconds()), Reason: w.reason}
	if srv, ok := e.view.Server(w.server); ok {
		out.Address = srv.DataAddress
	}
	e.wrong("", "acknowledgement has been blocked %s", w.text(e.view))
	return out
}

// recovery says why the volume can't be decided, or that it can.
func (e *explanation) recovery() {
	switch {
	case e.v.Undecided != "":
		e.wrong("bring back the servers named, with their devices; to see what recovering without them would lose: strake volume recover "+e.name+" --accept-loss-after 0",
			"it can't be recovered: %s", e.v.Undecided)
	case e.v.Holder == 0 && e.v.Unsealed > 0:
		e.wrong("the next writer or reader recovers it immediately; otherwise the cell does within a minute",
			"its last writer left %s unsealed", layout.CountText(e.v.Unsealed, "segment", "segments"))
	default:
		e.well("it needs no recovery")
	}
}

// segments counts those that miss shards, and on which servers. The lost ones are those
// of the volume's description, which knows what a clone has inherited.
func (e *explanation) segments(told *pb.Volume) {
	var degraded, risk, lost, looked int
	missing := map[serverID]int{}
	for after, more := layout.SegmentID(0), true; more && looked < maxExplained; {
		var page []state.Segment
		page, more = e.view.SegmentsOfVolume(e.v.ID, after, maxPage)
		for i := range page {
			after = page[i].ID
			looked++
			if !e.view.Needed(&page[i]) {
				continue
			}
			n := e.missing(&page[i], missing)
			switch m := int(page[i].Geometry.M); {
			case n > m:
				lost++
			case n == m && n > 0:
				risk++
			case n > 0:
				degraded++
			}
		}
	}
	if told.Lost != "" {
		e.wrong(told.LostHint, "%s", told.Lost)
	}
	if risk > 0 {
		e.wrong("strake rebuild status", "%s no redundancy left", layout.CountText(risk, "segment has", "segments have"))
	}
	if degraded > 0 {
		e.wrong("strake rebuild status", "%s missing a shard", layout.CountText(degraded, "segment is", "segments are"))
	}
	if lost+risk+degraded == 0 && told.Lost == "" {
		e.well("all its segments have all their shards")
	}
	for _, srv := range e.view.Servers() {
		if n := missing[srv.ID]; n > 0 {
			e.wrong("", "%s missing on chunk server %d at %s, which is %s", layout.CountText(n, "of its shards is", "of its shards are"), srv.ID, srv.DataAddress, e.stateOf(&srv))
		}
	}
}

// missing counts a segment's shards that can't be read, by server too.
func (e *explanation) missing(seg *state.Segment, by map[serverID]int) (n int) {
	for i, p := range seg.Placements {
		d, _ := e.view.Device(p.Device)
		gone := d.State == state.DeviceDown || d.State == state.DeviceDead || !e.serves(d.Server)
		if gone || seg.Lost.Has(layout.ShardIndex(i)) {
			n++
			by[d.Server]++
		}
	}
	return n
}

func (e *explanation) serves(id serverID) bool {
	srv, ok := e.view.Server(id)
	return ok && srv.Up && e.up(id)
}

func (e *explanation) stateOf(srv *state.Server) string {
	if srv.Up && e.up(srv.ID) {
		return "up"
	}
	return "down"
}

// servers says whether enough of them accept shards, and reports whether writes can go on.
func (e *explanation) servers(accepting int) bool {
	count := layout.CountText(accepting, "server accepts", "servers accept")
	if len(e.view.Servers()) == 1 {
		count = layout.CountText(accepting, "device accepts", "devices accept")
	}
	switch g := e.v.Geometry; {
	case accepting < int(g.M)+1:
		e.wrong("bring servers back or add some; writes then resume automatically",
			"writes are stalled: %s shards, and m=%d needs at least %d", count, g.M, g.M+1)
		return false
	case accepting < g.Shards():
		e.wrong("bring servers back or add some", "new segments are narrower than %v: %s shards", g, count)
	default:
		e.well("%s shards, enough for new segments of %v", count, g)
	}
	return true
}

// conditions adds those of the volume and of its cell. The cell's problems are warnings
// here: where they affect the volume, another finding says so.
func (e *explanation) conditions(own, cell *conditions) {
	for _, c := range own.problems {
		text, hint, _ := strings.Cut(c.text, "\n")
		e.wrong(hint, "%s", text)
	}
	for _, sentence := range sentences(slices.Concat(cell.problems, own.warnings, cell.warnings)) {
		text, hint, _ := strings.Cut(sentence, "\n")
		e.warnings = append(e.warnings, &pb.Finding{Warning: true, Text: text, Hint: hint})
	}
}

// writer says who writes.
func (e *explanation) writer() {
	if holder, ok := e.view.Session(e.v.Holder); ok {
		e.well("it is open for writing by %s, in epoch %d", holder.Owner, e.v.Epoch)
		return
	}
	e.well("it has no writer")
}

// losses puts what people gave up in mind.
func (e *explanation) losses() {
	for _, l := range e.v.Losses {
		e.well("loss was accepted by %s on %s: the log ended at seq %d", l.By, time.Unix(int64(l.AtUnix), 0).UTC().Format(time.DateTime), l.Cut)
	}
}
