package filestress

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// excuse is a deviation from the behavior of a local disk that the manual documents. Reports print its text
// after a count.
type excuse string

const (
	misplacedLine    excuse = "reads of a log that found their node's line in the wrong place"
	zerosForLine     excuse = "reads of a log that found zeros in place of a new line"
	behindWaiter     excuse = "locks refused behind a waiter"
	afterSlowClose   excuse = "locks refused after a close that had stalled"
	unresponsivePeer excuse = "locks refused while another node was unresponsive"
	slowSave         excuse = "files mixed from saves that took over 2 s"
	doubleRename     excuse = "pairs of names on which one rename succeeded twice"
	zeroedWrite      excuse = "files in which the kernel zeroed a write beside a map"
	carriedStore     excuse = "files in which the kernel sent a concurrent store as the data of a write"
	cutWrite         excuse = "files in which the kernel zeroed a write past the end, after another node's truncation"
	unknownPlace     excuse = "appends whose position was not checked, after another node's change"
	cachedStat       excuse = "stats whose result was not checked, on a mount that caches names"
	cachedRename     excuse = "pairs of names on which a rename did nothing, through a cached name of its target"
	stalledOpen      excuse = "opens of changing names that failed with ESTALE after their thread had waited 1.5 s for a processor"
	lostLock         excuse = "descriptors that failed with their node's lock"
	overtakenWrite   excuse = "descriptors of shared files that failed after their session had expired"
)

// excuses counts the results that were accepted only with an excuse.
type excuses map[excuse]int

// Totals describes the rounds so far.
type Totals struct {
	Rounds, Calls             int
	kills, pauses, longPauses int
	excused                   excuses
}

func (t *Totals) count(injected disruption) {
	if injected.pause == 0 {
		t.kills++
	} else {
		t.pauses++
	}
	if injected.mayEndSession() {
		t.longPauses++
	}
}

// String has a line for each excuse that was needed.
func (t Totals) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d rounds and %d calls without a fault", t.Rounds, t.Calls)
	if len(t.excused) == 0 {
		b.WriteString(", and nothing excused")
	}
	if t.kills+t.pauses > 0 {
		fmt.Fprintf(&b, "\n  troubles: %d kills and %d pauses, %d of those over %v", t.kills, t.pauses, t.longPauses, expiringPause)
	}
	for _, e := range slices.Sorted(maps.Keys(t.excused)) {
		fmt.Fprintf(&b, "\n  excused: %d %s", t.excused[e], e)
	}
	return b.String()
}
