package issuer

import (
	"context"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/meta/state"
	"strake/meta/wire"
)

// maxNamed bounds the clients that an error names.
const maxNamed = 8

// clients tracks which CA has signed the certificate of each session's client.
type clients struct {
	mu        sync.Mutex
	bySession map[layout.SessionID]connected // guarded by mu
}

type connected struct {
	name, host string
	leaf       *x509.Certificate // the certificate of its connection; nil without TLS
	issuer     string            // the authority key ID of its newest certificate
}

// NoteSession records the certificate of the caller, who has opened or renewed a session.
func (s *Service) NoteSession(ctx context.Context, id layout.SessionID) {
	if s.Policy.Credentials == nil {
		return
	}
	peer, c := network.Caller(ctx).Peer, &s.clients
	now := connected{peer.String(), wire.CallerHost(ctx), peer.Leaf(), network.ClaimedIssuer(ctx)}
	c.mu.Lock()
	known := c.bySession[id].leaf == now.leaf
	c.mu.Unlock()
	if !known { // every kind of client opens a session, even one that does not fetch the cell's trust settings
		s.noteUse(peer)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bySession == nil {
		c.bySession = map[layout.SessionID]connected{}
	}
	c.bySession[id] = now
}

func (c *clients) prune(view *state.View) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.bySession, func(id layout.SessionID, _ connected) bool {
		_, open := view.Session(id)
		return !open
	})
}

// checkRenewed fails unless the clients of all sessions have a certificate from a CA.
func (c *clients) checkRenewed(view *state.View, ca *x509.Certificate) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var behind []string
	for _, session := range view.Sessions() {
		if one, heard := c.bySession[session.ID]; !heard {
			behind = append(behind, fmt.Sprintf("session %d, which has not called this leader", session.ID))
		} else if one.leaf != nil && one.issuer != string(ca.SubjectKeyId) {
			behind = append(behind, one.name+" at "+one.host)
		}
	}
	slices.Sort(behind)
	behind = slices.Compact(behind)
	if len(behind) == 0 {
		return nil
	}
	return errs.New(errs.Busy, "", "%s no certificate from the new CA yet: %s",
		layout.CountText(len(behind), "connected client has", "connected clients have"), strings.Join(behind[:min(len(behind), maxNamed)], "; ")).
		WithHint("clients renew within a minute if they can write to their credentials; give the others new certificates, or cut them off with --force")
}
