// Package release names the release that a program was built from, for the code below package ctl.
package release

// Version equals ctl.Version. A build that overrides one overrides both.
var Version = "0.7.0"
