// Package topology describes a cell's failure domains, and has the rule by which shards are spread over them.
// Placement, the moves that correct a segment's placement, status and `strake plan` all use it, and so they
// agree. It is pure.
//
// A server's domain is a path, outermost first: zone/rack/host. A server without one is a domain of its own.
//
// # The rule
//
// A segment of k+m shards survives the loss of a domain that has at most m of them. It therefore gets at most m
// in each zone if the usable servers allow that, and otherwise at most m in each rack. Within that cap, its shards
// take distinct domains of the widest level that has enough domains. [Tree.Widest] finds both levels.
//
// Domains nest, so the sets of devices that obey a [Spacing] form a matroid. A caller can thus take devices in
// any order, skip those that break the spacing, and will always get k+m of them if that is possible at all.
//
// Using the capacity takes priority over the cap. Where the racks differ in size, the cap fills the small
// ones first. Once some servers have so much free space that the others would fill up first, each segment
// must use those servers. Otherwise no full-width segment could use that space; see [Unmatched]. The cap
// also never forces a shard onto a device that is [Space.Overfull].
//
// # Moves
//
// [Tree.Best] is the spacing that the devices in service allow, whether or not they are up or have room at the
// moment. [Crowding] ranks the places for a shard by that spacing, so every move is a step towards one fixed goal.
package topology
