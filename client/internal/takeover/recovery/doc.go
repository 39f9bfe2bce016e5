// Package recovery decides which stripes of a log stand (are kept) and which fall (are dropped) after its writer is
// gone, and in which order a log is replayed. It is pure: it takes the shards' answers and returns a plan. The caller
// does the fencing, the decoding, the tail's appends and CloseEpoch.
//
// A stripe may have copies in several segments, because the writer failed over or an earlier recovery copied the tail.
// For each copy, each participant gives one of three answers: it has the copy, it never had it, or it does not know.
//
//	R1  A copy stands if no participant answers "never" and enough have it to decode it (as many as its data
//	    mask counts). It falls if one answers "never". Otherwise it is undecided. Unreadable is never the
//	    same as absent.
//	R2  In each segment only the prefix of standing copies counts. Copies after a fallen copy fall, and
//	    copies after an undecided one are undecided.
//	R3  A seq stands if a sealed segment holds it or one of its copies counts. Otherwise it is undecided if
//	    one of its copies is.
//	R4  The log, taken over all segments together, ends before the first seq that is missing or does not
//	    stand. If that seq is undecided, so is the log.
//	R5  At least k of the k+m shards of each segment must have answered.
//	R6  A segment is blind if it could hold a stripe that no answer would show. That is the case unless a
//	    parity shard (they take part in every stripe) or all data shards returned a list that proves absence,
//	    so it takes more than m shards without such a list. A blind segment leaves the log undecided.
//	R7  Every seq that a header reports as flushed must stand. A log that ends earlier is an error, not a
//	    shorter log.
//	R8  A segment's seal ends before the first copy that some participant may lack. If a shard returned no
//	    list, the seal also ends before the first copy that is not known to be flushed there, because an
//	    unseen stripe may precede such a copy. What the seal leaves out is copied with the tail, so that
//	    every list is complete on k+m shards, and stays readable after the loss of m.
//	R9  What was decided before stands: the seqs up to the last cut, those that the newest root covers, those
//	    below a live seal, and those that a header reports as flushed. If the copy that counts for such a seq
//	    may be only on shards that do not know whether they have it, the log is undecided. For a seq that the
//	    newest root covers, only the newest copy counts, because the map refers to no other. It is an error
//	    if such a seq has no copy at all. An accepted loss never includes such a seq, whether it is in a
//	    blind segment that the root's map refers to or in a gap of a seal's range.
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
//   - R9: a recoverer may die before it seals its tail copy, which is then the only copy of some
//     acknowledged writes. Looking only above the last cut would drop them silently. A
//     cut cannot describe a gap, so a gap cannot be accepted as a loss either.
package recovery
