// Package lineage works out which archives are of one volume, what that volume is called now, and whether it still exists.
// A store files archives under the name that the volume had at the time, and names can be changed and used again.
//
// The IDs in the manifests tell the volumes apart. A cell's List says what has become of each. Without one, a volume is taken
// to exist under the name of its last archive. The package is pure.
package lineage
