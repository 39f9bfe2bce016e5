// Package lineage works out which archives belong to the same volume, what that volume is called now, and whether it
// still exists. A store files archives under the name that the volume had at the time, and names can be changed and
// reused.
//
// The IDs in the manifests distinguish the volumes. A cell's List says what happened to each. Without a List, a volume
// is assumed to exist under the name of its last archive. The package is pure.
package lineage
