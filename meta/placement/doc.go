// Package placement chooses the devices of a segment.
//
// It owns the rules: distinct failure domains, weights by free space and load, bounded scatter, narrowing, and the
// growth of segments. It has no state or randomness of its own. The caller passes in a cluster and a random source,
// and the same inputs always yield the same devices.
//
// # Failure domains
//
// Package topology defines the rule. Wherever possible, a zone, or else a rack, gets at most m shards; this
// limit is called the cap. The shards go to distinct domains of the widest level that has enough of them.
// Only a cell of one server, which is a development cell, uses devices as failure domains. No segment is
// narrowed, refused or put on a slow device just to spread it over racks. Where shards have to share hosts,
// no host gets more than m of them if the other hosts can take the rest, so that the segment survives the
// loss of any one host.
//
// # Narrowing
//
// When too few servers can take shards, k is reduced one step at a time. m is never reduced, so every stripe still
// has m+1 participants on m+1 servers. With fewer than m+1 servers the request fails: with Frozen if servers are
// missing, and with NoSpace if space is.
//
// # Copysets
//
// With free choice, every set of m+1 devices soon has a segment across it, and
// any loss of m+1 devices at once loses data. Following A. Cidon et al.,
// "Copysets: Reducing the Frequency of Data Loss in Cloud Storage" (USENIX ATC
// 2013), segments are placed on few sets of devices instead: P permutations of
// all devices are each cut into groups of k+m that satisfy the rule, and a
// segment takes one group. A device then shares segments with at most about
// P*(k+m-1) others (its scatter width), which is also how many servers rebuild
// it in parallel; and only the sets of m+1 devices inside one of P*N/(k+m) groups
// lose data together. P is chosen so that the scatter width is about Scatter,
// which by default grows with the cell: see ScatterFor.
//
// The permutations come from hashes of device ids, not from the random source. All leaders therefore build the same
// groups, and adding or removing a device changes only the groups after it. The last group of a permutation is filled
// from its start, so a device is in one or two groups of each permutation. A member that can't take shards now is
// replaced by the next device in the permutation that can, so an outage adds only neighbours to the scatter.
//
// Groups are drawn at random. A device's weight is its free bytes times its idleness, and a group has the lowest
// weight of its members, so a full or busy device makes its groups less likely. The emptiest of a few drawn groups
// takes the segment, which evens out the cluster over time.
//
// # Large cells
//
// Weighing every device for every shard is too slow for thousands of devices. From
// 512 on, groups and substitutes are drawn uniformly, and the emptiest of the sample wins.
// The rules for failure domains are the same. If the sample has no place at the widest
// level, all devices are weighed, so sampling never narrows or refuses a segment.
package placement
