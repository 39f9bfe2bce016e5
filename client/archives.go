package client

import "strake/client/admin"

// The types of the methods for evicted tags and policies. Package [strake/client/admin] documents
// them, and package [strake/client/archive] moves the data.
type (
	Eviction      = admin.Eviction
	Policy        = admin.Policy
	PolicyHistory = admin.PolicyHistory
	PolicyLoss    = admin.PolicyLoss
	PolicyStore   = admin.PolicyStore
)
