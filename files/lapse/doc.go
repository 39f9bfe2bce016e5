// Package lapse keeps a name server's proof that the loss of an ended session's advisory locks had no effect. A lock is
// lapsed from the end of its session until its node reclaims it. If nothing that the lock would have prevented has
// happened meanwhile, no program can distinguish it from a lock that was held all along.
//
// The table is in memory. Package names also leaves the locks that can still be reclaimed in the index,
// from which the next name server fills its table. Forgetting a proof is always safe: the lock is then
// lost.
//
// The package does no I/O, keeps no time, and is not safe for concurrent use.
package lapse
