// Package nameclient delivers a node's requests to the name server, wherever that runs. It retries a
// request until there is a reply, and asks the metadata leader for the current server between attempts.
//
// It knows nothing of sessions. The caller numbers the requests that must take effect only once.
package nameclient
