package checkpoint

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"regexp"
	"strconv"
	"sync"

	"strake/client"
)

// Caller says on whose behalf a save or a removal runs. The zero value means this
// process, in the job of the Cell.
type Caller struct {
	// Job names the job. If it is empty, the process is a job of its own.
	Job string `json:"job"`
	// Process is a string that no other process uses.
	Process string `json:"process"`
	// Call orders the saves of the process, which may begin in a different order from that of their calls.
	// If it is 0, the save is ordered by when it began.
	Call uint64 `json:"call"`
}

// thisProcess is constant for the life of the process.
var thisProcess = sync.OnceValue(rand.Text)

// origin is a Caller as a save records it, in the name of a snapshot. It is zero for a save
// that is not committed, or that was made by a release that did not record origins.
type origin struct {
	job, process string // hashes
	call         uint64
}

var originPattern = regexp.MustCompile(`^@from\.([0-9a-f]{16})\.([0-9a-f]{16})\.([0-9]{1,20})$`)

func (c Caller) origin(cell *client.Cell) origin {
	if c == (Caller{}) {
		c.Job = cell.Job()
	}
	process := cmp.Or(c.Process, thisProcess())
	return origin{job: shortHash(cmp.Or(c.Job, process)), process: shortHash(process), call: c.Call}
}

func shortHash(text string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(text))) }

func (o origin) suffix() string { return fmt.Sprintf("@from.%s.%s.%d", o.job, o.process, o.call) }

func parseOrigin(suffix string) (o origin, ok bool) {
	m := originPattern.FindStringSubmatch(suffix)
	if m == nil {
		return o, false
	}
	call, err := strconv.ParseUint(m[3], 10, 64)
	return origin{job: m[1], process: m[2], call: call}, err == nil
}

// sameJob reports whether two origins are known to belong to the same job.
func (o origin) sameJob(other origin) bool { return o.job != "" && o.job == other.job }
