// Package scaleout measures how throughput grows with the number of servers. It runs the real client and
// servers on fake time, with the default shard length and the links and drives of package hardware. CPU
// work takes no fake time, so the results are simulated: they show what strake's windows, connections and
// placement allow, and not how many cores that takes.
//
// `make bench-scale` prints each case as a share of what the hardware allows. It also runs the
// cases on real processes behind shaped links (links.sh), which shows how far the model can be trusted.
// `make bench-peers` adds nodes to those links, which prefetch a tag from each other.
// The tests are small cases that check the same rules.
package scaleout
