// Package nameservers keeps a name server running for each file system, and gives nodes its address.
//
// The lease of the index volume alone decides which name server is authoritative. The leader remembers only the
// last reports, which a new leader gets again within seconds.
package nameservers
