// Package peers keeps what agents need to take a tag's data from each other: who has or fetches a tag, and the hashes of
// its leaves. Both are soft state of the leader. Agents announce themselves again to a new leader, and a chunk server
// lists the leaves again when an agent asks for them. That reads little data, because of package leafhashes.
//
// # Invariants
//
//	P1  Only a caller that may open a tag gets its leaves, its members or a proof. Package tenancy checks that.
//	P2  Members are grouped by the tag's ID and by their tenant. Neither equal digests nor a shared tag show one
//	    tenant the agents of another.
//	P3  A reply names at most peertree.MaxUpstream members.
//	P4  The rate of an agent's calls does not grow with the number of agents, nor with the tags that it has cached.
package peers
