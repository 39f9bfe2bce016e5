// Package verbs is the adapter's side of an RDMA connection: a reliable queue pair with its
// registered memory and its completions.
//
// With the build tag strake_rdma it uses libibverbs, linked statically with all of its providers.
// With strake_rdma_dynamic as well, it uses the machine's libibverbs, which can load a vendor's provider.
// Without the tags it is pure Go, and [Built] is false.
//
// All connections on a device share one protection domain, so memory that a caller registers there
// could be the target of one-sided transfers on any of them. Today a queue pair allows no remote
// access, and its memory is written by its own receives alone.
package verbs
