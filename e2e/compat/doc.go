// Package compat checks the working tree against the releases. It opens the stored data of each. From
// 0.6.0 on, it also compares names, commands and flags, JSON output, RPC messages, metrics and events,
// and runs mixed cells.
//
// `make test-compat` runs it. The tests build the releases from the git history,
// and skip if they are not there.
package compat
