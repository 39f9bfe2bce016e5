// Package proto is the root of the packages that define strake's wire protocols.
//
// The data plane consists of package frame (requests and replies between clients and chunk servers) and package
// stripe (the stripe header, which has the same encoding on the wire and on disk). The control plane is package pb
// (the protobuf services of the metadata and chunk servers). Clients and servers interact only through these
// packages.
package proto
