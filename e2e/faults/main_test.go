//go:build faults

package faults

import (
	"log"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	_ "unsafe" // for go:linkname
)

// Both tables of the runtime are indexed by the reason for which a goroutine waits. They are longer than this.
const waitReasons = 40

//go:linkname waitReasonNames runtime.waitReasonStrings
var waitReasonNames [waitReasons]string

//go:linkname letsTimePass runtime.isIdleInSynctest
var letsTimePass [waitReasons]bool

func TestMain(m *testing.M) {
	for _, name := range []string{"sync.Mutex.Lock", "sync.RWMutex.RLock", "sync.RWMutex.Lock"} {
		reason := slices.Index(waitReasonNames[:], name)
		if reason < 0 {
			log.Panicf("%s has no wait reason %q", runtime.Version(), name)
		}
		letsTimePass[reason] = true
	}
	runtime.GOMAXPROCS(1) // A bubble mostly hands over between goroutines, which is fastest on one thread.
	debug.SetGCPercent(200)
	m.Run()
}
