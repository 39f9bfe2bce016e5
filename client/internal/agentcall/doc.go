// Package agentcall makes single calls to a node's agent. Package client needs that to log in, and
// cannot use the full client in package agent, which imports it.
package agentcall
