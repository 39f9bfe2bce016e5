// Package agentcmd holds the commands that run the node agent and manage its cache:
// agent, prefetch and cache.
package agentcmd
