package archivejobs

import (
	"context"
	"errors"
	"fmt"
	"math"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

// Chunk servers before release 0.4.0 apply a retention to everything that looks as if a policy had created
// it, and refuse a job that asks them to be selective. Backups must continue while a cell has such servers. A
// job looks its policy up by name, so the leader reruns the job with an alias as the policy's name. A
// lookup of the alias returns the policy with a retention that keeps everything. The next job on a newer
// server deletes what expired.

// keepEverything is a count of snapshots and archives that no policy reaches.
const keepEverything = math.MaxInt32

// applyPolicy runs a policy's job on a chunk server of any release. selective says that an older
// server would remove too much.
func (c *Controller) applyPolicy(ctx context.Context, server layout.ServerID, p policy, selective bool) (*pb.RunArchiveJobReply, error) {
	// An older server would leave these settings out of the archives, from which policies are restored.
	newSettings := p.KeepYearly != 0 || p.Unencrypted
	reply, err := c.call(ctx, server, &pb.RunArchiveJobRequest{Policy: p.name(), Extended: p.isExtended(), Selective: selective || newSettings})
	refused := reply == nil && errors.Is(err, errs.Version)
	if !refused || !selective || newSettings {
		return reply, err
	}
	alias := c.addAlias(p)
	defer c.removeAlias(alias)
	return c.call(ctx, server, &pb.RunArchiveJobRequest{Policy: alias, Extended: p.isExtended()})
}

// addAlias returns a new name for a policy. Another leader does not know it, so a job that outlasts this
// leader fails instead of getting the real retention.
func (c *Controller) addAlias(p policy) string {
	alias := fmt.Sprintf("job-%016x", c.rt.Uint64())
	c.mu.Lock()
	defer c.mu.Unlock()
	c.aliases[alias] = p.ref()
	return alias
}

func (c *Controller) removeAlias(alias string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.aliases, alias)
}

// resolveAlias returns the name of the policy that a request asks for.
func (c *Controller) resolveAlias(r *pb.ListPoliciesRequest) (name state.VolumeRef, isAlias bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if name, ok := c.aliases[r.GetVolume()]; ok {
		return name, true
	}
	return state.VolumeRef{Tenant: r.GetTenant(), Name: r.GetVolume()}, false
}

// sharesRunsWith reports whether another policy may archive some of p's runs to the same store.
func (p policy) sharesRunsWith(q policy) bool {
	return q.Checkpoints && q.key() != p.key() && q.storeID() == p.storeID() && overlap(p.Tenant, q.Tenant) && overlap(p.Volume, q.Volume)
}

// overlap reports whether some text matches two patterns, where * is any text and ? one character.
func overlap(a, b string) bool {
	// rest[j] says whether a[i:] and b[j:] overlap, and next[j] says the same for a[i+1:].
	rest, next := make([]bool, len(b)+1), make([]bool, len(b)+1)
	for i := len(a); i >= 0; i-- {
		rest, next = next, rest
		for j := len(b); j >= 0; j-- {
			inA, inB := i < len(a), j < len(b)
			switch {
			case inA && a[i] == '*' || inB && b[j] == '*':
				rest[j] = inA && next[j] || inB && rest[j+1]
			case inA && inB:
				rest[j] = (a[i] == b[j] || a[i] == '?' || b[j] == '?') && next[j+1]
			default:
				rest[j] = !inA && !inB
			}
		}
	}
	return rest[0]
}
