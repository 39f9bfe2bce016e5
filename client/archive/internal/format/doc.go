// Package format encodes and decodes the objects of an archive, and decides what an
// incremental archive stores. It is pure. client/archive/FORMAT.md specifies the format.
//
// An archive is a hash tree. A manifest lists pages, a page lists the layers of each chunk, and
// a layer's header has the SHA-256 of each of its blocks. Each reference is the SHA-256 of what
// it refers to.
package format
