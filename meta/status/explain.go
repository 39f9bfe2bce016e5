package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/placement"
	"strake/meta/session"
	"strake/meta/state"
	"strake/proto/pb"
)

// maxExplained limits the segments that one explanation reads.
const maxExplained = 1 << 17

const noRecoveryNeeded, allShardsPresent = "it needs no recovery", "all its segments have all their shards"

// Explain lists the problems of a volume, and the checks that it passes.
func (rp *Reporter) Explain(view *state.View, v state.Volume) *pb.ExplainVolumeReply {
	return rp.explain(view, v, rp.damage(view), append(view.DataVolumes(v.ID), &v))
}

// explain builds the report for v. It totals the missing shards of all the volumes in counted.
func (rp *Reporter) explain(view *state.View, v state.Volume, d damage, counted []*state.Volume) *pb.ExplainVolumeReply {
	e := &explanation{view: view, up: rp.Alive.Up, v: &v, name: v.FullName()}
	reply := &pb.ExplainVolumeReply{Volume: rp.Brief(view, &v)}
	rp.addHealth(view, d, &v, reply.Volume)
	if w, ok := rp.Blocked.Of(v.ID, time.Now()); ok {
		reply.Blocked = e.blocked(w)
	}
	if err := rp.Space.UsedUp(view, v.Tenant); err != nil {
		e.addProblem(errs.HintOf(err), "writes that need more space are refused: %v", err)
	}
	e.recovery()
	e.segments(reply.Volume, d, counted)
	own, o := &conditions{}, rp.overview(view)
	rp.checkSlowed(view, &v, own)
	rp.checkHostsOf(view, o, &v, own)
	accepting := placement.New(placement.Of(view, rp.Alive.Up, nil).In(v.Tier)).Accepting(rp.Prober.RefusingDevices(view))
	if e.servers(accepting) {
		rp.checkRoom(view, o, v.Tier, []layout.Geometry{v.Geometry}, own)
	}
	e.conditions(own, &o.placement)
	e.damage(d.lost)
	e.tolerance()
	rp.explainChange(e)
	e.writer()
	e.limit()
	e.losses()
	rp.explainData(e, d)
	reply.Findings, reply.Healthy = slices.Concat(e.bad, e.warnings, e.good), len(e.bad) == 0
	return reply
}

// explanation collects the findings about one volume.
type explanation struct {
	view                *state.View
	up                  func(layout.ServerID) bool
	v                   *state.Volume
	name                string
	bad, warnings, good []*pb.Finding
}

func (e *explanation) addProblem(hint, format string, args ...any) {
	e.bad = append(e.bad, &pb.Finding{Bad: true, Text: fmt.Sprintf(format, args...), Hint: hint})
}

// addWarning adds a finding that leaves the volume healthy.
func (e *explanation) addWarning(hint, format string, args ...any) {
	e.warnings = append(e.warnings, &pb.Finding{Warning: true, Text: fmt.Sprintf(format, args...), Hint: hint})
}

func (e *explanation) addHealthy(format string, args ...any) {
	e.good = append(e.good, &pb.Finding{Text: fmt.Sprintf(format, args...)})
}

// blocked says what the writer waits for.
func (e *explanation) blocked(w session.Blocked) *pb.Blocked {
	out := &pb.Blocked{Server: uint64(w.Server), Ms: uint64(w.Wait.Milliseconds()), Reason: w.Reason}
	if srv, ok := e.view.Server(w.Server); ok {
		out.Address = srv.DataAddress
	}
	e.addProblem("", "writes have been blocked %s", w.Text(e.view))
	return out
}

// recovery says whether the volume needs a recovery, and what blocks it.
func (e *explanation) recovery() {
	switch {
	case e.v.Undecided != "":
		text, hint := blockedRecovery(e.view, e.v, "it")
		e.addProblem(hint, "%s", text)
	case e.v.Holder == 0 && e.v.Unsealed > 0:
		e.addProblem("the next writer or reader recovers it immediately; otherwise the cell does within a minute",
			"its last writer left %s unsealed", layout.CountText(e.v.Unsealed, "segment", "segments"))
	default:
		e.addHealthy(noRecoveryNeeded)
	}
}

// shortfall counts the segments that lack shards.
type shortfall struct {
	degraded, risk, lost int
	missing              map[layout.ServerID]int // shards, by their server
	onSlow               map[layout.DeviceID]int // shards, by their limping device
	looked               int                     // number of segments examined
}

// countShortfall adds the segments of a volume. d includes what a clone has inherited.
func (e *explanation) countShortfall(v *state.Volume, d damage, sum *shortfall) {
	var degraded, risk int
	for seg := range e.view.AllOfVolume(v.ID) {
		sum.looked++
		if sum.looked > maxExplained {
			break
		}
		if !e.view.Needed(seg) {
			continue
		}
		n := e.missing(seg, sum)
		switch m := int(seg.Geometry.M); {
		case n > m:
			sum.lost++
		case n == m && n > 0:
			risk++
		case n > 0:
			degraded++
		}
	}
	sum.risk += max(risk, len(d.atRisk.Of(v)))
	sum.degraded += max(degraded, len(d.degraded.Of(v)))
}

// segments reports the segments of some volumes that lack shards, and the missing shards by server.
func (e *explanation) segments(described *pb.Volume, d damage, volumes []*state.Volume) {
	sum := &shortfall{missing: map[layout.ServerID]int{}, onSlow: map[layout.DeviceID]int{}}
	for _, v := range volumes {
		e.countShortfall(v, d, sum)
	}
	if described.Lost != "" && len(d.lost.InHead(e.v)) > 0 { // else explainData names the loss
		e.addProblem(described.LostHint, "%s", described.Lost)
	}
	if sum.risk > 0 {
		e.addProblem("strake rebuild status", "%s", atRiskText(sum.risk))
	}
	if sum.degraded > 0 {
		e.addProblem("strake rebuild status", "%s", degradedText(sum.degraded))
	}
	if sum.lost+sum.risk+sum.degraded == 0 && described.Lost == "" {
		e.addHealthy(allShardsPresent)
	}
	for _, srv := range e.view.Servers() {
		if n := sum.missing[srv.ID]; n > 0 {
			e.addProblem("", "%s missing on chunk server %d at %s, which is %s", layout.CountText(n, "of its shards is", "of its shards are"), srv.ID, srv.DataAddress, e.stateOf(&srv))
		}
	}
	e.slowDevices(sum.onSlow)
	e.narrowSegments(volumes)
}

// missing counts a segment's unreadable shards, and records them in sum. It also records the shards on slow devices.
func (e *explanation) missing(seg *state.Segment, sum *shortfall) (n int) {
	for i, p := range seg.Placements {
		d, _ := e.view.Device(p.Device)
		gone := d.State == state.DeviceDown || d.State == state.DeviceDead || !e.serves(d.Server)
		if gone || seg.Lost.Has(layout.ShardIndex(i)) {
			n++
			sum.missing[d.Server]++
		} else if d.State == state.DeviceLimping {
			sum.onSlow[d.ID]++
		}
	}
	return n
}

func (e *explanation) serves(id layout.ServerID) bool {
	srv, ok := e.view.Server(id)
	return ok && srv.Up && e.up(id)
}

func (e *explanation) stateOf(srv *state.Server) string {
	if srv.Up && e.up(srv.ID) {
		return "up"
	}
	return "down"
}

// servers adds a finding on whether enough servers accept shards, and reports whether writes can go on.
func (e *explanation) servers(accepting int) bool {
	count := layout.CountText(accepting, "server accepts", "servers accept")
	if len(e.view.Servers()) == 1 {
		count = layout.CountText(accepting, "device accepts", "devices accept")
	}
	switch g := e.v.Geometry; {
	case accepting < int(g.M)+1:
		e.addProblem("bring servers back or add some; writes then resume automatically",
			"writes are stalled: %s shards, and m=%d needs at least %d", count, g.M, g.M+1)
		return false
	case accepting < g.Shards():
		e.addProblem("bring servers back or add some", "new segments are narrower than %v: %s shards", g, count)
	default:
		e.addHealthy("%s shards, enough for new segments of %v", count, g)
	}
	return true
}

// conditions adds the conditions of the volume and of its cell. The cell's problems are warnings
// here: where they affect the volume, another finding says so.
func (e *explanation) conditions(own, cell *conditions) {
	for _, c := range own.problems {
		text, hint, _ := strings.Cut(c.text, "\n")
		e.addProblem(hint, "%s", text)
	}
	for _, sentence := range summarize(slices.Concat(cell.problems, own.warnings, cell.warnings)) {
		text, hint, _ := strings.Cut(sentence, "\n")
		e.addWarning(hint, "%s", text)
	}
}

// writer names the volume's writer.
func (e *explanation) writer() {
	if e.v.IsIndex() {
		e.addHealthy("it is a file system; `strake fs show %s` lists the nodes that write it", e.name)
		return
	}
	if holder, ok := e.view.Session(e.v.Holder); ok {
		e.addHealthy("it is open for writing by %s, in epoch %d", holder.Owner, e.v.Epoch)
		return
	}
	e.addHealthy("it has no writer")
}

func (e *explanation) limit() {
	if limit := (qos.Rate{Bytes: e.v.LimitBytes, Ops: e.v.LimitOps}); !limit.IsZero() {
		e.addHealthy("it is limited to %v", limit)
	}
}

// losses lists the losses that operators have accepted.
func (e *explanation) losses() {
	for _, l := range e.v.Losses {
		e.addHealthy("loss was accepted by %s on %s: the log ended at seq %d", l.By, time.Unix(int64(l.AtUnix), 0).UTC().Format(time.DateTime), l.Cut)
	}
}
