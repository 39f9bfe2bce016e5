// Package socket is the agent's end of an application's Unix socket: its descriptors, its credentials, and its hangup.
package socket
