// Package repo keeps the archives of one volume in an object store. Any number of processes may
// create and remove archives at once, and be killed at any step. It uses no lock and no clock,
// and needs only that the store's reads and listings show every completed write.
//
//	archives/ID@SNAPSHOT.draft     an unfinished archive, and the objects that it may reuse
//	archives/ID@SNAPSHOT.manifest  a complete archive, or the mark that its draft was aborted
//	data/ID/SHA256                 the pages and layers that the draft ID uploaded
//	damaged/ID/SHA256              says that a reader found that page or layer damaged
//
// Drafts and manifests are the roots. A sweep deletes the objects that no root reaches.
//
// # Invariants
//
//   - I1. An ID belongs to one process, and a key is never written again with another meaning.
//     An unreachable object therefore stays unreachable, and a late delete does no harm.
//   - I2. A draft is written before the objects of its ID, and deleted after its manifest is written.
//   - I3. A draft reuses only what another root reaches, and only if that root still exists after
//     the draft was written. So whatever is needed has a root at every moment.
//   - I4. A root's key sorts after the key of every root whose objects it inherits. A listing in
//     order of keys that misses a deleted root therefore finds its successor.
//   - I5. A manifest's key is written only if it does not exist. If a commit and an abort race, exactly
//     one succeeds.
//   - I6. A sweep that cannot read a root or a page deletes nothing.
package repo
