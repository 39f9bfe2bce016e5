// Package verbs is the adapter's side of an RDMA connection: a reliable queue pair with its
// registered memory and its completions.
//
// With the build tag strake_rdma it uses libibverbs, linked statically with all of its providers.
// Without the tag it is pure Go, and [Built] is false.
//
// All connections on a device share one protection domain, so memory that a caller registers there
// could be the target of one-sided transfers on any of them. Today a queue pair allows no remote
// access, and its memory is written by its own receives alone.
package verbs
