package openfile_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"strake/files/filestest"
	"strake/files/locks"
	"strake/files/node"
	"strake/files/node/advisory"
	"strake/proto/filespb"
)

func TestALockThatIsStoredLongAfterItsCallerGaveUpIsReleased(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		impatient, other := openNode(t, cell), openNode(t, cell)
		h, wanted := create(t, impatient, "f", ""), locks.Whole(locks.Flock, 1, true)
		outage := make(chan struct{})
		cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
			reply, err := deliver()
			if r.GetSetLocks() != nil {
				<-outage
			}
			return reply, err
		}})
		brief, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if h.Lock(brief, wanted, nil, node.WaitInQueue) == nil {
			t.Error("the lock was granted without a reply")
		}
		time.Sleep(2 * advisory.DelegationAge)
		close(outage)
		synctest.Wait()

		patient, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		must(t, openName(t, other, "f", false).Lock(patient, wanted, nil, node.WaitInQueue))
	})
}
