// Package vfstest is the shared test suite for file systems. It has one test for each method of vfs.FS and
// vfs.File, and a test that compares random calls with a byte slice. An implementation that passes Run can be used
// wherever strake needs a vfs.FS. The suite does not cover power cuts, because they cannot be tested on a real
// disk.
package vfstest
