package version

// Release names this release. The Makefile and the wheel's build read it from this file, and can
// override it (-ldflags "-X strake/internal/version.Release=...").
var Release = "0.7.0"
