// Package proto is the root of all that crosses a wire. Clients and servers interact only through these packages.
//
//	pb, filespb     the protobuf messages and services: those of the cell, and those of file systems
//	rpc, rpcpolicy  the gRPC client, and which roles may make each call
//	frame           the requests and replies between clients and chunk servers
//	transport       the client that sends those frames
//	stripe          the stripe header, which has the same encoding on the wire and on disk
//	blocksum        the checksums and hashes of blocks
//	agent           the protocol of a node's agent, and its Go client
//	peertree        which agents may supply a tag to which
//	linkprobe       the probes with which servers test the network between them
//	tlsconn         TLS for data connections
//	token, trust    block tokens, and the renewal of certificates
package proto
