// Package subdir finds the directory that the mount of a subdirectory shows, and keeps it the same
// for all of the mount's processes.
package subdir
