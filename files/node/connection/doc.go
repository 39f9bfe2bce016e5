// Package connection keeps a node's session with the name server, and makes its calls. It numbers the
// requests that must take effect only once, opens a new session when one has expired, and keeps what
// the replies say about names and usage. It knows nothing of open files.
//
// A reply can grant something that the next heartbeat must list, and that ends with the session. So
// replies, heartbeats and the end of a session all reach the rest of the node under the node's one
// mutex, which comments call mu.
package connection
