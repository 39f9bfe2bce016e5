package version

// This file names the release that a program was built from.

// Release is the release. The Makefile and the wheel's build read it from this file, and can
// override it (-ldflags "-X strake/internal/version.Version=...").
var Release = "0.7.0"
