// Package versions decides which archive a name refers to, and which archives hold versions that their cell still has.
// A version is a snapshot, a tag or a checkpoint. Listings, restores and standbys all use this package, so they agree.
// It is pure.
//
// A store never renames an archive. If a version's name is taken there, its archive is stored as NAME.ID, and the manifest has the
// real name. The cell also keeps a Catalog in the store. A version that is newer than the catalog counts as live, so the catalog may
// be late or missing, as it is with a release before 0.5.0.
//
// # Invariants
//
//	V1  A name refers to the version that has it in the source cell, or else to the last version that had it.
//	V2  Every other version gets a name of its own.
//	V3  A cell's versions are ordered by their IDs minus their setbacks (see format.Manifest), and not by a clock.
package versions
