package csi

import (
	"context"
	"sync"
)

// locks has a lock for every key. The zero value is ready for use.
type locks struct {
	held sync.Map // from a key to a channel that is closed when its lock is released
}

// lock waits for a key's lock until ctx ends.
func (l *locks) lock(ctx context.Context, key string) (unlock func(), err error) {
	mine := make(chan struct{})
	for {
		theirs, taken := l.held.LoadOrStore(key, mine)
		if !taken {
			return func() { l.held.Delete(key); close(mine) }, nil
		}
		select {
		case <-theirs.(chan struct{}):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// volume parses an ID and locks its volume. Error: NotFound for an ID that no volume can have.
func (l *locks) volume(ctx context.Context, text string) (_ id, unlock func(), err error) {
	v, err := parseID(text)
	if err != nil {
		return v, nil, err
	}
	unlock, err = l.lock(ctx, v.volume())
	return v, unlock, err
}
