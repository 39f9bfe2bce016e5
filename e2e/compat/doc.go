// Package compat checks the working tree against each release: Go, Python and C
// names, commands and flags, JSON output, RPC messages, metrics, events and stored data.
//
// `make test-compat` runs it. The tests build the releases from the git history,
// and skip if they are not there.
package compat
