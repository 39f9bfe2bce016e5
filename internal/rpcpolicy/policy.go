package rpcpolicy

import (
	"strings"

	"strake/internal/identity"
)

// Policy holds the rules of one method. The zero value refuses every caller.
type Policy struct {
	Server, Callers identity.Role
	Tenant          Checks
	// Audited is false for calls that only read, that programs make all the time, or that chunk
	// servers answer. The leader records their refusals all the same.
	Audited bool
}

const audited, routine = true, false

// Sets of roles.
const (
	meta, chunk, admins = identity.Meta, identity.Chunk, identity.Admin

	people  = admins | identity.Client | identity.Node
	users   = people | chunk                  // chunk servers open volumes to recover and clean them
	members = users | meta | identity.Monitor // have any valid certificate
	Anyone  = ^identity.Role(0)               // includes peers without a certificate
)

// Checks is what a request must pass, in this order, if its caller is confined to a tenant.
type Checks uint8

// Refused closes a method to such callers.
const Refused Checks = 0

const (
	Allowed    Checks = 1 << iota // the request names nothing, or its handler checks what it names
	OwnVolume                     // the handler looks for sessions and tags only within that volume or tenant
	OwnTenant                     // the request names the caller's tenant
	OwnJob                        // job names are taken as the tenant's
	ByRequest                     // package tenancy has a check for this type of request
	OwnSession                    // the session is the tenant's
	GrantedJob                    // the job may be one that an administrator has reserved for the tenant
)

// Of returns the policy of a method with its full gRPC name.
func Of(method string) (p Policy, known bool) {
	p, known = methods[strings.TrimPrefix(strings.TrimPrefix(method, "/strake.v1."), "/strake.files.v1.")]
	return p, known
}
