// Package iofs adapts datasets and file systems to the interfaces of packages io and io/fs. It owns
// what those interfaces require of both: valid paths, the form of errors, a file's offset and a
// directory's position. It caches no data, so a read sees exactly what the native call would.
//
// The standard interfaces take no context, so callers bind one into the functions that they pass in.
package iofs
