// Package recovery decides which stripes of a log stand (are kept) and which fall (are dropped) after its writer is
// gone, and in which order a log is replayed. It is pure: it takes the shards' answers and returns a plan. The caller
// does the fencing, the decoding, the tail's appends and CloseEpoch.
//
// A stripe may have copies in several segments, because the writer failed over or an earlier recovery copied the tail.
// For each copy, each participant gives one of three answers: it has the copy, it never had it, or it does not know.
//
//	R1  A copy stands if no participant answers "never" and enough have it to decode
//	    it (as many as its data mask counts); it falls if one answers "never"; else it
//	    is undecided. Unreadable is never the same as not there.
//	R2  In each segment only the prefix of standing copies counts. What comes
//	    after a fallen copy falls, what comes after an undecided one is undecided.
//	R3  A seq stands if a sealed segment holds it or a copy counts anywhere; it
//	    is undecided if none does and one is undecided.
//	R4  The log ends before the first seq that doesn't stand, counting missing
//	    seqs, over all segments together. If that seq is undecided, so is the
//	    log.
//	R5  At least k of k+m shards of each segment have answered.
//	R6  A segment is blind if a stripe could be there that no answer would show.
//	    That is when neither any parity shard (they take part in every stripe) nor all
//	    data shards gave a list that proves absence. A blind segment leaves the
//	    log undecided. This requires more than m shards without such a list.
//	R7  Every seq that a header reports as flushed must stand. A log that ends earlier is an
//	    error, not a shorter log.
//	R8  A segment's seal ends before the first copy that some participant may lack,
//	    and, if a shard gave no list, before the first that isn't known to be flushed
//	    there, because an unseen stripe may precede such a copy. What the seal leaves out
//	    is copied with the tail, so that every list is complete on k+m shards, and a loss of
//	    m leaves it readable.
//	R9  What was decided before stands: seqs up to the last cut, those that the newest
//	    root covers, those below a live seal, and those that a header reports as flushed.
//	    If the copy that counts for one of them may be only on shards that do not know, the log is
//	    undecided. For a seq that the newest root covers, that is the newest copy, as the map refers to no
//	    other. It is an error if such a seq has no copy. An accepted loss never includes one, whether it is
//	    in a blind segment that the root's map refers to or in a gap of a seal's range.
//
// R1 to R5 are steps 2 to 4 of docs/internals/architecture.md#recovery, checked by e2e/model; the
// tests run the same rules, and show what each one prevents.
//
// # What R6 to R9 prevent
//
//   - R6: R5 alone is too weak, because an answer may be "contents unknown". At 2+1, with one
//     data shard unreachable and the parity shard unable to tell, a flushed narrow stripe
//     would be invisible.
//   - R7: a stripe whose header is unreadable has unknown participants. It falls if a
//     parity shard, or all data shards, never had it; otherwise one damaged record could
//     block a volume. The flushed seq in other headers keeps this from dropping flushed
//     data.
//   - R8: if a seal named a stripe that some shards lack, the segment's list would depend
//     on the few shards that have it, and losing those would make the volume unreadable. A
//     shard that gave no list may also hold an unseen stripe before a known one; its list
//     would never match the seal.
//   - R9: a recoverer may die before it seals its tail copy, which is then the only place
//     of acknowledged writes. Looking only above the last cut would drop them silently. A
//     cut cannot describe a gap, so a gap cannot be accepted as a loss either.
package recovery
