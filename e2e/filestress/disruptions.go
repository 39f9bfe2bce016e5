package filestress

import (
	"fmt"
	"math/rand/v2"
	"time"
)

const (
	longestPause = 40 * time.Second
	// expiringPause is the shortest pause that may end a session. A session expires 20 s after its last
	// heartbeat.
	expiringPause = 18 * time.Second
	// killGap is the least time between two kills of one mount. Its standby process would give up at the
	// fifth crash within a minute.
	killGap = 16 * time.Second
	// settleTime is how long the processes continue after a kill or a pause. Within that time, the mount
	// finds out if it has lost its session and locks.
	settleTime = 3 * time.Second
)

// Mounts controls the processes that serve the nodes' directories.
type Mounts interface {
	// Kill kills a mount's process, and returns when its standby has taken over.
	Kill(node int) error
	// Pause stops a mount's process for some time.
	Pause(node int, d time.Duration) error
}

// disruption is a fault that is injected into one mount during a scene: a kill or a pause.
type disruption struct {
	node  int
	delay time.Duration // from the start of the scene
	pause time.Duration // 0 for a kill
	time  span          // is set by inject
}

func planDisruption(t task) disruption {
	random := rand.New(rand.NewPCG(t.Seed, t.Round))
	planned := disruption{node: random.IntN(t.Nodes), delay: time.Duration(random.Int64N(int64(2 * time.Second)))}
	if random.IntN(3) == 0 {
		planned.pause = 1 + time.Duration(random.Int64N(int64(longestPause)))
	}
	return planned
}

// lastKills has the time at which each node came back from its last kill.
type lastKills map[int]int64

// await waits until the fault may be injected.
func (k lastKills) await(t disruption) {
	if t.pause == 0 {
		time.Sleep(killGap - span{k[t.node], now()}.duration())
	}
}

func (k lastKills) note(t disruption) {
	if t.pause == 0 {
		k[t.node] = t.time.End
	}
}

func (t *disruption) inject(m Mounts) (err error) {
	time.Sleep(t.delay)
	t.time.Start = now()
	if t.pause == 0 {
		err = m.Kill(t.node)
	} else {
		err = m.Pause(t.node, t.pause)
	}
	t.time.End = now()
	return err
}

func (t disruption) mayEndSession() bool { return t.pause > 0 && t.time.duration() >= expiringPause }

func (t disruption) String() string {
	if t.pause == 0 {
		return fmt.Sprintf("node %d was killed at 0 ms, and back after %v", t.node, t.time.duration())
	}
	return fmt.Sprintf("node %d was paused at 0 ms for %v", t.node, t.time.duration())
}
