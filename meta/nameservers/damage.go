package nameservers

import (
	"strconv"
	"time"

	"strake/files"
	"strake/meta/annotation"
	"strake/meta/state"
	"strake/proto/filespb"
)

// A restore moves the cell's counters to rewindBase plus rewindPerSecond for each second since 1970. An
// accepted loss, in which an operator gives up a volume's last writes, also reverts (sets back) the volume
// to an earlier state. It uses the same scale, so that the later of the two events has the higher number.
const rewindBase, rewindPerSecond = 1 << 40, 1000 << 10

// rewind returns a number above every clock, inode number and data volume number that a file system's index
// may have issued and then forgotten. It returns 0 if no restore or accepted loss has ever set the index
// back.
func rewind(view *state.View, index *state.Volume) (n uint64) {
	if index.Epoch >= files.RestoreEpochs {
		n = view.Restoration()
	}
	for _, loss := range index.Losses {
		n = max(n, rewindBase+(loss.AtUnix+1)*rewindPerSecond)
	}
	return n
}

// unchecked returns the result of rewind if the index has not passed `strake fs check` since it was set
// back, and otherwise 0. Such an index can refer to data that the cell no longer has a record of, and that
// therefore is not reported as lost.
func unchecked(view *state.View, index *state.Volume) uint64 {
	n := rewind(view, index)
	if n == 0 || annotation.Value(view, index, files.CheckedAnnotation) == strconv.FormatUint(n, 10) {
		return 0
	}
	return n
}

// indexWaitsFor names what is down and keeps a file system from being served, or returns "".
func (c *Controller) indexWaitsFor(view *state.View, index *state.Volume) string {
	if c.Server(index).GetReady() {
		return ""
	}
	return c.status.IndexWaitsFor(view, index)
}

// damagedAfter is how long an index must seem damaged before that is reported. After an outage, an index
// seems damaged until the next name server has recovered it.
const damagedAfter = 30 * time.Second

// indexDamage says why no name server can load an index, or returns "" if a name server may still succeed.
func (c *Controller) indexDamage(view *state.View, index *state.Volume) (damage string) {
	report, now := c.Server(index), c.rt.Now()
	failed := report.GetProblem() != "" && !report.GetReady()
	if report == nil || failed {
		damage = c.status.IndexDamage(view, index)
	}
	c.with(index.ID, func(fs *fileSystem) {
		switch {
		case damage == "" && report == nil:
			fs.damagedAt = time.Time{}
		case damage != "" && fs.damagedAt.IsZero():
			fs.damagedAt = now
		}
		if !failed && now.Sub(fs.damagedAt) < damagedAfter {
			damage = ""
		}
	})
	return damage
}

// addDamage tells a name server what has happened to its volumes.
func (c *Controller) addDamage(view *state.View, index *state.Volume, reply *filespb.ReportFileSystemReply) {
	lost := c.lost.Get(view, c.rt.Now(), func() state.LostSegments { return view.Lost(c.leader.Alive.Present) })
	reply.Rewind = rewind(view, index)
	reply.RewriteIndex = len(lost.InHead(index)) > 0
	for _, v := range view.DataVolumes(index.ID) {
		number, _ := files.DataVolumeNumber(v.Name)
		if v.Undecided != "" {
			reply.BlockedVolumes = append(reply.BlockedVolumes, uint64(number))
		}
		// A volume that was set back would reuse its seqs, and readers that have seen them could not follow it.
		setBack := v.Epoch >= files.RestoreEpochs || len(v.Losses) > 0
		unrecovered := !v.Closed || v.Holder == 0 && v.Unsealed > 0
		if setBack || unrecovered || len(lost.InHead(v)) > 0 {
			reply.UnfitVolumes = append(reply.UnfitVolumes, uint64(number))
		}
	}
}
