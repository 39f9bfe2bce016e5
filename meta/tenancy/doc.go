// Package tenancy confines callers of the metadata server to their tenant, and manages tenants and
// shared tags.
//
// [Of] determines the caller's tenant. [Guard] runs around each handler: it applies the
// RPC's rule to the request, and removes from the reply what belongs to other tenants. Handlers
// therefore need not know about tenants. [Access] tells the issuer of block tokens what a tenant may read.
//
// # Invariants
//
//	T1  A confined caller can use only the RPCs that have a rule.
//	T2  Another tenant's object and one that does not exist get the same answer. Only the
//	    tags that were shared with the caller are visible.
//	T3  A check stays true until the handler runs: volumes, segments and sessions never change
//	    their tenant, and IDs are never reused. A shared tag's name can be reused, so its
//	    ID is passed on to the handler.
//	T4  Tenants cannot collide in command IDs or job names.
//	T5  A tenant inherits nothing from a removed one of the same name.
//	T6  In a finalized cell with TLS, no typed name creates a tenant (see unknown.go).
//
// The package keeps no state outside the replicated tables.
package tenancy
