// Package filesystems tests file systems in whole cells: on fake time with faults, and through FUSE with real programs.
package filesystems
