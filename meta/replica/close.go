package replica

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// Close transfers leadership if it can, stops raft and closes the directory. After a failure it waits only briefly
// for goroutines that are blocked on the disk.
func (r *Replica) Close() error {
	r.mu.Lock()
	if r.closing {
		r.mu.Unlock()
		return nil
	}
	r.closing = true
	close(r.closed)
	rf := r.raft
	r.mu.Unlock()
	if rf == nil {
		return r.disk.close()
	}
	done := make(chan error, 1)
	go func() { done <- r.stop(rf) }()
	select {
	case err := <-done:
		return err
	case <-r.disk.guard.broken:
	}
	select {
	case err := <-done:
		return err
	case <-time.After(abandonAfter):
		return nil // the disk is hung, and the process is about to exit
	}
}

func (r *Replica) stop(rf *raft.Raft) error {
	r.wg.Wait() // stop the controllers first, because they propose commands
	r.awaitPending()
	failed := r.disk.guard.failure() != nil
	if !failed && rf.State() == raft.Leader && len(rf.GetConfiguration().Configuration().Servers) > 1 {
		if err := rf.LeadershipTransfer().Error(); err != nil {
			r.log.Info("leadership transfer failed", "err", err)
		}
	}
	r.net.stream.stopDialing()   // Shutdown would wait for the handshake with a hung peer
	err := rf.Shutdown().Error() // closes the transport's listener too
	r.net.Close()
	r.net.CloseStreams()
	return errors.Join(err, r.disk.close())
}

// awaitPending waits for outstanding raft requests to complete, because raft drops in-flight requests when it stops. After
// a failure it does not wait.
func (r *Replica) awaitPending() {
	done := make(chan struct{})
	go func() { defer close(done); r.pending.Wait() }()
	select {
	case <-done:
	case <-r.disk.guard.broken:
	}
}
