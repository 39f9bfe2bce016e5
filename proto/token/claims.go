package token

import (
	"slices"
	"time"

	"strake/internal/identity"
	"strake/internal/layout"
)

const (
	// Lifetime is how long a token is valid.
	Lifetime = 30 * time.Minute
	// RenewEvery is how often clients renew their tokens. They can therefore tolerate a metadata outage for
	// the rest of the Lifetime.
	RenewEvery = 5 * time.Minute
)

// Claims are what a token allows. Every token allows reads.
type Claims struct {
	Cell   layout.CellID
	Holder string          // see the function Holder
	Volume layout.VolumeID // the volume that owns the segments; a clone needs a token for each ancestor too
	// WriteEpoch allows appends, syncs and fences up to this epoch. 0 allows none.
	WriteEpoch layout.Epoch
	// Limit hides what the volume has written since a snapshot. It is zero in the tokens of
	// the volume's own tenant, except in those that an agent shows to its peers.
	Limit Limit
	// Tenant is the tenant that the I/O is accounted to. 0 lets a holder that serves all tenants choose.
	Tenant layout.TenantID
	// Classes are the allowed QoS classes, the preferred one first. Empty allows all.
	Classes []layout.Class
	Expires time.Time // by the metadata leader's clock
}

// Holder names a client in its tokens. It leaves out the key, so tokens stay valid when the
// client's certificate is renewed.
func Holder(id identity.Identity) string { return id.URI().String() }

// Limit is the part of a volume's log that existed when a snapshot was taken.
type Limit struct {
	Snapshot layout.SnapshotID // 0 means that there is no limit
	Seq      layout.Seq        // the last readable stripe of data segments
	Segment  layout.SegmentID  // the last readable map segment; map pages have no seq of the log
}

// Hides reports whether the stripe with this seq lies beyond the limit.
func (l Limit) Hides(seq layout.Seq) bool { return l.Snapshot != 0 && seq > l.Seq }

// AllowsClass reports whether requests may name a class.
func (c *Claims) AllowsClass(class layout.Class) bool {
	return len(c.Classes) == 0 || slices.Contains(c.Classes, class)
}

// AllowsWrite reports whether a writer of this epoch may change the volume's shards.
func (c *Claims) AllowsWrite(epoch layout.Epoch) bool {
	return c.WriteEpoch != 0 && epoch <= c.WriteEpoch
}
