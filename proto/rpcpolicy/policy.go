package rpcpolicy

import (
	"strings"

	"strake/internal/identity"
)

// Policy holds the rules of one method. The zero value refuses every caller.
type Policy struct {
	Server, Callers identity.Role
	Tenant          Checks
	Use             Use
}

// Use says how a method is used.
type Use uint8

const (
	// routine calls change something, but programs make them all the time, or they are served by chunk
	// servers. Only their refusals are audited.
	routine Use = 0
	audited Use = 1
	// reading calls are open to read-only callers. If only some requests of a method are read-only, its
	// handler refuses the other requests from such callers.
	reading Use = 2
	// lasting calls are audited ones that can destroy data, or that change who has access. Other kinds of
	// call never evict them from the audit log.
	lasting = audited | 4
)

// Audited reports whether the leader records a call that is not refused.
func (p Policy) Audited() bool { return p.Use&audited != 0 }

// Lasting reports whether the audit log keeps the method's calls apart from all others.
func (p Policy) Lasting() bool { return p.Use&lasting == lasting }

// Reads reports whether a read-only caller may make the call.
func (p Policy) Reads() bool { return p.Use&reading != 0 }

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

// Refused denies a method to callers that are confined to a tenant.
const Refused Checks = 0

const (
	Allowed    Checks = 1 << iota // the request names nothing, or its handler checks what it names
	OwnVolume                     // the handler looks for sessions and tags only within that volume or tenant
	OwnTenant                     // the request names the caller's tenant
	OwnJob                        // job names are resolved within the caller's tenant
	ByRequest                     // package tenancy has a check for this type of request
	OwnSession                    // the session belongs to the caller's tenant
	GrantedJob                    // the job may be one that an administrator has reserved for the tenant
)

// Of returns the policy of a method with its full gRPC name.
func Of(method string) (p Policy, known bool) {
	if strings.HasPrefix(method, "/strake.") {
		// The table leaves out the protobuf package, since the names of strake's services are unique.
		method = method[strings.LastIndexByte(method, '.')+1:]
	}
	p, known = methods[method]
	return p, known
}
