// Package release names the release that a program was built from.
package release

// Version is the release. The Makefile and the wheel's build read it from this file, and can
// override it (-ldflags "-X strake/internal/release.Version=...").
var Version = "0.7.0"
