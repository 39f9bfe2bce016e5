// Package agentclient finds a node's agent and sends it requests. proto/agent/README.md describes the
// protocol.
//
// It knows nothing of cells or volumes, so package client can use it to log in.
package agentclient
