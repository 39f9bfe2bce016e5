package client

import (
	"context"

	"strake/client/admin"
)

// The types of the methods for evicted tags and policies. Package [strake/client/admin] documents
// them, and package [strake/client/archive] moves the data.
type (
	Eviction      = admin.Eviction
	Policy        = admin.Policy
	PolicyHistory = admin.PolicyHistory
	PolicyLoss    = admin.PolicyLoss
	PolicyStore   = admin.PolicyStore
)

// Dial opens a session for another job of a chunk server.
func (j *Janitor) Dial(ctx context.Context, job string) (*Cell, error) {
	return Dial(ctx, j.configAs(job))
}
