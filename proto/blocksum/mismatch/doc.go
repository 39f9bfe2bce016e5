// Package mismatch counts and logs the blocks that fail their checks (see package blocksum), by the
// cause that package recheck finds. It repairs nothing.
//
// The counts are per process, because bad memory and bugs affect a whole process. Everything is safe for concurrent
// use.
package mismatch
