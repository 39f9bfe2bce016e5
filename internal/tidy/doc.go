// Package tidy enforces this repository's conventions with tests over its source: which packages
// are pure, which imports are allowed, and which decoders are fuzzed. It also checks that the paths in
// these rules, the Makefiles and CI exist. It contains no product code, and nothing imports it.
//
// A rule is a function from the parsed tree to a list of complaints. Each complaint begins with a
// position that an editor can jump to. Every rule is also tested on a small tree that breaks it.
//
// The sizes of functions, files and packages never fail a test. To list the large ones, run:
//
//	go test -v -run TestTree ./internal/tidy
package tidy
