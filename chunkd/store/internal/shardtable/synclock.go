package shardtable

import "sync"

// SyncLock is a lock that is held across I/O. Its waiters block on a condition variable, because
// waiting for a sync.Mutex would stop the fake time on which tests model a drive. The zero value is unlocked.
type SyncLock struct {
	mu       sync.Mutex
	released sync.Cond // its L is mu
	held     bool      // guarded by mu
}

// Lock waits until the lock is free, and takes it.
func (l *SyncLock) Lock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.released.L == nil {
		l.released.L = &l.mu
	}
	for l.held {
		l.released.Wait()
	}
	l.held = true
}

// Unlock releases the lock.
func (l *SyncLock) Unlock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = false
	l.released.Signal()
}
