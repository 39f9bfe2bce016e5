package session

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/token"
)

const (
	// tokenMargin is how long before its expiry a token is no longer used. It covers the
	// time that a request spends in queues.
	tokenMargin = time.Minute
	// tokenRetry is the delay after a failed renewal.
	tokenRetry = time.Second
	// maxTokenVolumes limits the volumes of one request.
	maxTokenVolumes = 256
)

// Token is a block token. It is immutable.
type Token struct {
	token.Claims
	Hello frame.HelloBody // presents it to a chunk server

	until time.Time // on the local monotonic clock, so the wall clock does not matter
}

// Tokens caches a session's block tokens by the volume that owns the segments, and renews
// those of open volumes. It is safe for concurrent use. Tokens is nil in a chunk server and in a client
// without TLS, because neither needs tokens. Hold, Release, CheckClass and Hides accept a nil receiver.
type Tokens struct {
	session  *Session
	service  pb.TokensClient
	fetching *task.Semaphore // one request at a time, so that no reply replaces a newer one

	mu      sync.RWMutex // guards all below
	current map[layout.VolumeID]*Token
	held    map[layout.VolumeID]int // open handles
}

func newTokens(s *Session, service pb.TokensClient) *Tokens {
	return &Tokens{session: s, service: service, fetching: task.NewSemaphore(s.RT, 1),
		current: map[layout.VolumeID]*Token{}, held: map[layout.VolumeID]int{}}
}

// Hold gets fresh tokens for a volume and its ancestors, and renews them until Release.
func (t *Tokens) Hold(ctx context.Context, volume layout.VolumeID) error {
	if t == nil {
		return nil
	}
	if err := t.fetch(ctx, []layout.VolumeID{volume}, nil); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.held[volume]++
	return nil
}

// Release undoes one successful Hold.
func (t *Tokens) Release(volume layout.VolumeID) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.held[volume]--
	if t.held[volume] <= 0 {
		delete(t.held, volume)
	}
}

// CheckClass returns PermissionDenied if the client's tenant may not use a class.
func (t *Tokens) CheckClass(volume layout.VolumeID, class layout.Class) error {
	if tok := t.cached(volume, 0); tok == nil || class == layout.ClassDefault || tok.AllowsClass(class) {
		return nil
	}
	return errs.New(errs.PermissionDenied, "", "the tenant may not use class %s", t.session.ClassName(class)).
		WithHint("`strake tenant show` lists the allowed classes")
}

// Hides reports whether chunk servers withhold a volume's stripe from this client.
func (t *Tokens) Hides(volume layout.VolumeID, seq layout.Seq) bool {
	tok := t.cached(volume, 0)
	return tok != nil && tok.Limit.Hides(seq)
}

// Peek returns a token for a segment, or nil if none is cached and the caller must use Get. write is the epoch
// of an append, sync or fence, and 0 for a read.
func (t *Tokens) Peek(segment layout.SegmentID, write layout.Epoch) *Token {
	if s := t.session.Places.cached(segment); s != nil {
		return t.cached(s.Volume, write)
	}
	return nil
}

func (t *Tokens) cached(volume layout.VolumeID, write layout.Epoch) *Token {
	if t == nil {
		return nil
	}
	t.mu.RLock()
	tok := t.current[volume]
	t.mu.RUnlock()
	if tok == nil || write != 0 && !tok.AllowsWrite(write) || t.session.RT.Now().After(tok.until) {
		return nil
	}
	return tok
}

// Get is like Peek, but waits for the metadata service if necessary. refused is a token that a
// chunk server did not accept, or nil. Errors: PermissionDenied, LeaseLost, Unavailable.
func (t *Tokens) Get(ctx context.Context, segment layout.SegmentID, write layout.Epoch, refused *Token) (*Token, error) {
	s, err := t.session.Places.Segment(ctx, segment)
	if err != nil {
		return nil, err
	}
	have := func() bool {
		tok := t.cached(s.Volume, write)
		return tok != nil && tok != refused
	}
	if !have() {
		err = t.fetch(ctx, []layout.VolumeID{s.Volume}, have)
	}
	switch tok := t.cached(s.Volume, write); {
	case err != nil || tok != nil:
		return tok, err
	case t.cached(s.Volume, 0) != nil:
		return nil, errs.New(errs.LeaseLost, "get a block token", "the session no longer holds the lease of volume %d", s.Volume).
			WithHint("reopen the volume to write to it again")
	}
	return nil, errs.New(errs.PermissionDenied, "get a block token", "volume %d was deleted or is no longer shared with this tenant", s.Volume)
}

// fetch replaces the tokens of volumes, unless done reports that another caller has already replaced them.
func (t *Tokens) fetch(ctx context.Context, volumes []layout.VolumeID, done func() bool) error {
	const op = "get a block token"
	s := t.session
	if err := t.fetching.Acquire(ctx); err != nil {
		return errs.Wrap(err, op)
	}
	defer t.fetching.Release()
	if done != nil && done() {
		return nil
	}
	reply, err := t.service.GetTokens(ctx, &pb.GetTokensRequest{Session: uint64(s.ID()), Volumes: convert[uint64](volumes)})
	if err != nil {
		return errs.Wrap(err, op)
	}
	until := s.RT.Now().Add(token.Lifetime - tokenMargin)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range volumes {
		delete(t.current, id)
	}
	for _, b := range reply.Tokens {
		claims, err := token.Parse(b)
		if err != nil {
			return err
		}
		t.current[claims.Volume] = &Token{Claims: claims, Hello: frame.HelloBody{Cell: s.Cell(), Token: b}, until: until}
	}
	return nil
}

// run renews the tokens of open volumes until the session is closed.
func (t *Tokens) run() {
	s := t.session
	for delay := token.RenewEvery; s.RT.Sleep(s.ctx, delay) == nil; {
		delay = token.RenewEvery
		if t.renew(s.ctx) != nil {
			delay = tokenRetry
		}
	}
}

func (t *Tokens) renew(ctx context.Context) error {
	now := t.session.RT.Now()
	t.mu.Lock()
	maps.DeleteFunc(t.current, func(_ layout.VolumeID, tok *Token) bool { return now.After(tok.until) })
	held := slices.Sorted(maps.Keys(t.held))
	t.mu.Unlock()
	for part := range slices.Chunk(held, maxTokenVolumes) {
		if err := t.fetch(ctx, part, nil); err != nil {
			return err
		}
	}
	return nil
}
