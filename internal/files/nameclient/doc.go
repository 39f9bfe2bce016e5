// Package nameclient delivers a node's requests to the name server, wherever that runs. It repeats a
// request until there is a reply, and asks the metadata leader for the server in between.
//
// It knows nothing of sessions. The caller numbers the requests that must take effect only once.
package nameclient
