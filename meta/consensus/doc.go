// Package consensus is the leader's access to the replicated state: it proposes commands,
// reads the state, and keeps track of the other metadata servers.
//
// A command is proposed only if every metadata server can apply it. A [Store] has no
// mutable state of its own, and is safe for concurrent use.
package consensus
