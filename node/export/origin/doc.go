// Package origin checks that a name still refers to the data that an export opened. Volumes and
// snapshots can be removed, and others created under their names.
package origin
