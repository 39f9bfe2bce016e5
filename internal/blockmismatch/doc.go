// Package blockmismatch counts and logs the blocks that fail their checks (see package blocksum), by the
// cause that package recheck finds. It repairs nothing.
//
// The counts belong to the process, as bad memory and bugs do. Everything is safe for concurrent use.
package blockmismatch
