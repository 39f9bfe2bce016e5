// Package network is where strake listens and dials over TCP. The exception is the S3 client,
// which uses its library's HTTP transport.
//
// Every listener and dialer, for frames, gRPC, Raft, etcd and metrics, comes from the
// [Policy] in its owner's configuration. The Policy decides transport security. With
// credentials, its connections use mutual TLS 1.3. Without, it refuses to listen beyond
// loopback unless the operator has accepted that anyone can read and destroy the data.
//
// Daemons listen with [Policy.ListenFor], which runs the handshakes and limits what a peer
// can cost before it is known. Their clients use [Policy.DialServer], which checks the
// server's role. [Policy.Peer] identifies the other end.
//
// Connecting is patient, and calls are not. An attempt to connect has three steps:
//
//   - The lookup runs in the background, so it outlives the dial that began it. It asks all
//     nameservers if the first is slow, and falls back on the name's last good addresses.
//   - The TCP connection has a short limit, [Policy.ConnectWithin], because the machine may be gone.
//   - The handshakes may take until [AttemptTimeout], because the server may be busy with others.
//
// The pools of packages rpc and transport let a call wait only for the beginning of an attempt.
//
// A data connection can [Move] to RDMA, which package rdma negotiates.
//
// A Policy uses the machine's TCP stack, or the [Network] that it is given. Package memnet
// is an in-memory Network, on which a whole cell runs under testing/synctest.
package network
