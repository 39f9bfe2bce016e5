// Package transport is the client side of the frame protocol. Clients use it to reach chunk
// servers, and a chunk server uses it to read from others during a rebuild.
//
// A Transport opens connections and a Pool keeps them. A Conn carries many calls at once and
// completes each exactly once. Sockets are read and written directly; any other stream, such
// as the in-memory network's, goes through buffers. A connection can also move to
// RDMA after its hello. All three pass the suite in transporttest.
//
// The caller fills in a Call and passes it to Submit. From then on the Call and its Meta,
// Payload and Into belong to the connection. The connection sends waiting calls in one system
// call, reads each reply's payload straight into Into, sets the results and runs Done. Done
// runs on the goroutine that reads: the connection's own, or a caller's that waits in ReadInline.
// From Done on, everything is the caller's again. Cancel returns the buffers early.
package transport
