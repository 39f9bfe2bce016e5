// Package agentlogin gets a short-lived certificate from the node's agent, for a user who has no
// credentials of their own. The private key never leaves the memory of the calling process.
package agentlogin
