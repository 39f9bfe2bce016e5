package session

import (
	"sync/atomic"
	"time"

	"strake/internal/errs"
)

// refusal tracks whether the metadata service refuses the client's certificate or tenant. Chunk
// servers just close the connections of such a client, which looks like an outage.
type refusal struct {
	since time.Time             // when the current series of refusals began; only Session.run uses it
	final atomic.Pointer[error] // nil while the client has access, or may still get it back
}

// noteAnswer handles the result of opening or renewing the session. A refusal stops the writers once the
// session must have expired. A revocation stops them immediately.
func (s *Session) noteAnswer(err error) {
	switch errs.KindOf(err) {
	case errs.OK, errs.LeaseLost:
		s.refusal.since = time.Time{}
		s.refusal.final.Store(nil)
	case errs.Unauthenticated, errs.PermissionDenied:
		if s.refusal.since.IsZero() {
			s.refusal.since = s.RT.Now()
		}
		revoked := s.Conn != nil && s.Conn.Pool().Policy().Credentials.RevokedBy(err)
		if !revoked && s.RT.Now().Sub(s.refusal.since) < s.ttlPart(1) || s.refusal.final.Swap(&err) != nil {
			return
		}
		s.Log.Error("the cell refuses this client", "err", err, "hint", errs.HintOf(err))
		for _, w := range s.Writers() {
			w.Lose(errs.As(err, errs.LeaseLost, "write %s", w.Name()))
		}
	}
}
