// Package faultfs wraps a vfs.FS for tests, and makes chosen calls fail, hang or hit a power cut.
package faultfs
