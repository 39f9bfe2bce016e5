package simclient

import (
	"strake/client/internal/gc"
	"strake/client/internal/session"
	"strake/client/internal/takeover/recovery"
	"strake/client/internal/writer/write"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// Observer is notified of a client's progress, such as acknowledgements and flushes, as it happens.
type Observer interface {
	// Cut reports that a stripe got its seq. Its blocks are the next ones that were submitted.
	Cut(v layout.VolumeID, e layout.Epoch, h *stripe.Header)
	// Acked and Flushed report that all stripes up to seq are acknowledged or flushed.
	Acked(v layout.VolumeID, e layout.Epoch, seq layout.Seq)
	Flushed(v layout.VolumeID, e layout.Epoch, seq layout.Seq)
	// Moved reports that a stripe has a new copy.
	Moved(v layout.VolumeID, e layout.Epoch, seq layout.Seq, to layout.SegmentID)
	// Ended reports that the writer has stopped.
	Ended(v layout.VolumeID, e layout.Epoch, err error)
	// Decided reports a recovery's decision, or its failure to reach one.
	Decided(v layout.VolumeID, e layout.Epoch, d Decision, err error)
	// Rare counts an event that seldom happens.
	Rare(name string)
}

// Decision is what a recovery decided.
type Decision struct {
	Cut, Flushed layout.Seq
	Fallen       int        // stripes that some shard lists and that are cut off
	Incomplete   int        // stripes that are kept though a participant may lack them
	Tail         int        // stripes to copy
	Standing     layout.Seq // a stripe that recovery must keep but whose shards are unreachable; 0 means none
	Discards     bool       // a stripe without payload is kept where m shards did not answer
	Left         bool       // a tail that was never sealed was among the segments
}

func (c *Client) observeAction(l session.Lease, isMap bool, a *write.Action) {
	switch {
	case a.Kind == write.Fail:
		c.watch.Ended(l.Volume, l.Epoch, a.Err)
	case a.Kind == write.Aborted:
		c.watch.Rare("a map checkpoint aborted")
	case a.Kind == write.Checkpointed:
		c.watch.Rare("a map checkpoint written")
	case isMap:
	case a.Kind == write.Allocate && a.Allocation.Wide:
		c.watch.Rare("a writer widened")
	case a.Kind == write.Cut:
		c.watch.Cut(l.Volume, l.Epoch, a.Stripe.Header)
	case a.Kind == write.Move:
		c.watch.Moved(l.Volume, l.Epoch, a.Stripe.Seq(), a.Stripe.Header.Segment)
	case a.Kind == write.Acked:
		c.watch.Acked(l.Volume, l.Epoch, a.Seq)
	case a.Kind == write.Flushed:
		c.watch.Flushed(l.Volume, l.Epoch, a.Seq)
	case a.Kind == write.Released:
		c.watch.Ended(l.Volume, l.Epoch, errs.New(errs.Closed, "", "the volume is closed"))
	}
}

func (c *Client) observeRound(r gc.Round) {
	c.rounds++
	c.watch.Rare("a cleaner's round")
	if r.Held {
		c.watch.Rare("a segment that a snapshot still holds was emptied")
	}
	if r.Compacted {
		c.watch.Rare("snapshots compacted")
	}
	if r.Raced {
		c.watch.Rare("a relocation raced by a write")
	}
	if r.Reordered {
		c.watch.Rare("scattered blocks reordered")
	}
	if r.Flat {
		c.watch.Rare("a clone flattened")
	}
}

// observeDecision reports what a recovery's decision does to the stripes.
func (c *Client) observeDecision(l session.Lease, in *recovery.Input, p *recovery.Plan, err error) {
	d := Decision{Cut: p.Cut, Flushed: p.Flushed, Tail: len(p.Tail), Standing: p.Standing}
	fallen, unanswered := map[layout.Seq]bool{}, map[layout.SegmentID]int{}
	for _, s := range in.Segments {
		unanswered[s.ID] = -int(s.Geometry.M) // reaches 0 when m shards have not answered
		for _, shard := range s.Shards {
			if shard.State != recovery.Listed {
				unanswered[s.ID]++
			}
			for _, st := range shard.Stripes {
				if st.Seq > p.Cut {
					fallen[st.Seq] = true
				}
				d.Left = d.Left || st.Seq > in.Covers && st.Seq <= in.LastCut
			}
		}
	}
	for _, t := range p.Tail {
		if t.Have != t.Header.Participants() {
			d.Incomplete++
		}
		d.Discards = d.Discards || t.Header.Blocks == 0 && unanswered[t.Segment] >= 0
	}
	d.Fallen = len(fallen)
	c.watch.Decided(l.Volume, l.Epoch, d, err)
}
