// Package compat checks the working tree against the last release: the Go API,
// commands and flags, JSON output, RPC messages and stored data.
//
// `make test-compat` runs it. The tests build the release from the git history,
// and skip if it is not there.
package compat
