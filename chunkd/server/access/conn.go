package access

import (
	"cmp"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
)

// maxEnds limits a connection's cache of readable shard lengths.
const maxEnds = 4096

// Conn holds the tokens of one data connection. Only the goroutine that receives the
// connection's requests uses it.
type Conn struct {
	Peer     Peer
	Verifier *Verifier
	// Find returns the store that would serve a shard.
	Find func(frame.ShardRef) (Store, error)

	greeted bool
	last    layout.TokenHandle // the newest handle; handles start at 1
	grants  map[layout.TokenHandle]*Grant
	ends    map[limitedShard]layout.ShardOffset // how far shards are known to be readable
	ranges  []frame.ReadRange                   // scratch
}

type limitedShard struct {
	shard    layout.ShardKey
	snapshot layout.SnapshotID
}

// Greeted reports whether a hello has succeeded.
func (c *Conn) Greeted() bool { return c.greeted }

// Hello verifies a token and returns its handle. A peer that needs tokens and presents none
// gets the handle 0, which allows only pings.
func (c *Conn) Hello(token []byte) (layout.TokenHandle, error) {
	if c.Peer.NeedsTokens() {
		if len(token) == 0 {
			c.greeted = true
			return 0, nil
		}
		g, err := c.Verifier.Verify(c.Peer, token)
		if err != nil {
			return 0, err
		}
		if c.grants == nil {
			c.grants = map[layout.TokenHandle]*Grant{}
		}
		c.grants[c.last+1] = g
	}
	c.greeted = true
	c.last++
	delete(c.grants, c.last-frame.MaxHandles)
	return c.last, nil
}

// Check authorizes a request that named a class and was received at now, and sets its tenant.
// It returns the request's grant, which is nil if the peer needs no tokens.
func (c *Conn) Check(r *frame.Request, class layout.Class, meta []byte, now time.Time) (*Grant, error) {
	g := c.grants[r.Token]
	switch {
	case !c.Peer.NeedsTokens() && r.Token != 0 && r.Token <= c.last:
		return nil, nil
	case c.Peer.NeedsTokens() && r.Kind == frame.Ping: // its reply says whether a tenant is throttled
		r.Tenant = cmp.Or(c.Peer.Tenant, r.Tenant)
		return nil, nil
	case g == nil:
		return nil, errs.New(errs.Unauthenticated, "", "token handle %d was not given on this connection", r.Token).WithHint("say hello first")
	}
	if err := g.admit(r, class, now); err != nil {
		return nil, err
	}
	return g, c.checkBody(g, r.Kind, meta)
}

// checkBody checks the shards that a request names.
func (c *Conn) checkBody(g *Grant, kind frame.Kind, meta []byte) error {
	switch kind {
	case frame.Read:
		body, err := frame.DecodeRead(meta, c.ranges)
		if err != nil {
			return err
		}
		c.ranges = body.Ranges
		return c.checkRead(g, body)
	case frame.Append:
		body, err := frame.DecodeAppend(meta)
		return cmp.Or(err, c.checkShards(g, body.Shard))
	case frame.List:
		body, err := frame.DecodeList(meta)
		return cmp.Or(err, c.checkShards(g, body.Shard))
	case frame.Sync:
		body, err := frame.DecodeSync(meta)
		return cmp.Or(err, c.checkShards(g, body.Shards...))
	}
	return errs.New(errs.PermissionDenied, "", "no block token allows this request")
}

func (c *Conn) checkShards(g *Grant, shards ...frame.ShardRef) error {
	for _, ref := range shards {
		s, err := c.Find(ref)
		if err == nil {
			err = g.CheckShard(s, ref)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *Conn) checkRead(g *Grant, body frame.ReadBody) error {
	key := limitedShard{body.Shard.ShardKey, g.claims.Limit.Snapshot}
	if err := c.checkShards(g, body.Shard); err != nil || key.snapshot == 0 {
		return err
	}
	var end layout.ShardOffset
	for _, r := range body.Ranges {
		end = max(end, r.Offset+layout.ShardOffset(r.Length))
	}
	if end <= c.ends[key] {
		return nil
	}
	s, err := c.Find(body.Shard)
	if err == nil {
		end, err = g.readableEnd(s, body.Shard, end)
	}
	if err != nil {
		return err
	}
	if c.ends == nil || len(c.ends) == maxEnds {
		c.ends = map[limitedShard]layout.ShardOffset{}
	}
	c.ends[key] = end
	return nil
}
