// Package des is the discrete-event scheduler of the simulation: virtual time, processes
// with their own clocks, and a network that loses, delays and duplicates messages.
//
// Events are ordered by time and a tie-breaker from the seed. Every step is hashed into a
// [Log], so two runs of a seed can be compared. Nothing here is safe for concurrent use.
package des
