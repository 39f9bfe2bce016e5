// Package peering gives a node agent what it needs from the cell to exchange a tag's data with other agents: the
// hashes that prove each leaf, the addresses of the agents to ask, and proofs of the right to read. It moves no data.
//
// It is for strake's own packages, and is unstable: any release may change it.
package peering
