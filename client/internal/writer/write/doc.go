// Package write is a volume's write path as a pure state machine (docs/internals/architecture.md#write-path). It
// decides when to cut (build) a stripe, where each copy goes, what is acknowledged, what is flushed, and when
// to fail over.
//
// The core sees sizes and IDs, never payload bytes. It does no I/O, starts no goroutine and takes no lock.
// Monotonic time is an argument, so equal inputs give equal actions. The caller, or shell, holds a mutex
// across one input and the Take that follows it. It then performs the actions: it encodes and sends stripes,
// calls the metadata service, and completes the application's calls. It also owns the payload and the extent
// map. The shell answers each request of the core with exactly one input.
//
// # Writes
//
// Submit queues a write's ranges as pending. If no stripe is in flight, the core cuts one immediately.
// Otherwise it waits until k MiB are pending, Flush is called, 1 ms has passed, or an in-flight slot frees up
// while GatherLeast bytes are pending. A stripe gets its seq and its location together (Cut). If there is no
// space, writes therefore wait, or fail with NoSpace, before they have a seq (see WaitForSpace).
//
// A stripe is acknowledged when all participants have it and all lower seqs are acknowledged (Acked,
// WriteDone). It is flushed when all participants have made it durable, in the incarnation that stored it,
// and all lower seqs are flushed (Flushed, FlushDone). Syncs are sent in rounds, one Sync per device. Flushes
// that arrive during a round share the next one.
//
// A caller that flushes after each small write would pay two round trips per write. So if most recent writes
// were followed by a flush, the appends of a small write carry the Durable flag, and the flush has nothing
// left to do. A wrong guess costs only a device sync. Concurrent callers share a stripe (see groupCommit).
//
// # Failover
//
// When a participant fails, is late, restarts or is reported down, the core abandons its segments. Their
// unflushed stripes are displaced: they are appended again (Move), in seq order and before any new stripe.
// Each goes to an open segment whose last seq is lower, or else to a spare. Only the current copy counts. It
// is always in a newer segment than the earlier copies, which is how readers and recovery identify it. An
// abandoned segment is sealed at its flushed stripes once its acknowledged ones are complete elsewhere, with
// retries until the metadata service accepts the seal. After more than three failovers without progress the core pauses, longer each time.
//
// The core does not judge latencies. The shell examines the outstanding requests (Scan), says which servers to avoid
// (SetSuspects), and decides on a failover (Leave). A request that is rejected for overload is retried, and stays
// outstanding.
//
// # Segments
//
// Normally one segment is open. Large writes are spread over up to 16 (see wide.go).
// The core also opens another, up to four, when all in-flight slots have been taken
// for 20 ms while a full stripe was pending. From the first write on it keeps 2 to 64 spares: enough for ten
// seconds at the rate of the last ten seconds or the last minute, whichever is higher. Spares on a server
// that is suspect, or failed in the last 10 s, are not used (see healthy), and are returned (sealed empty) once replaced. A
// request for a segment that is needed now does not queue behind one that may hang on such a server. Segments
// on a draining device, or with a corrupt shard, are closed as if they were full (Vacate).
//
// # Invariants
//
// These hold after each step. Check names the one that is broken.
//
//	I1  The log is gapless: it holds exactly the seqs from flushed+1 to the last.
//	I2  flushed <= acked <= last, and each of them only grows.
//	I3  In a segment seqs ascend, rows don't overlap, and end within its length.
//	I4  A seal holds flushed stripes only, each in the segment of its last copy.
//	I5  Held is the size of the payload that is pending or unflushed.
//	I6  An unflushed stripe is in an open or full segment, or is displaced and queued in seq order.
//	    No new stripe is cut while any is displaced.
//	I7  Open segments, spares, stripes in flight per segment and held payload are bounded. The payload
//	    bound is the memory cap plus one write, and relocations may add another cap plus one stripe.
//	I8  Every accepted write and flush completes exactly once.
//
// MapWriter uses the same machine for map checkpoints.
//
// # Design notes
//
//   - The shell normally flushes with FlushAcked, which does not cut pending writes. Writers that each flush
//     can then share stripes and syncs. While asynchronous writes are in flight, it uses Flush.
//   - Failed servers are avoided most recent first. If too few others remain, the list is
//     halved repeatedly; dropping the whole list could pick the server that just failed.
//   - In a full cell, a discard or a displaced stripe gets a segment from the reserve. That segment is sized
//     for the displaced stripes, or has one row for a discard. It takes no new payload, which could otherwise
//     use up the reserve or pass a quota.
//   - Map segments have their own seqs and are never recovered by fencing: only a recorded
//     root refers to their pages, which were synced before it. In the volume's seq order, a
//     lost map stripe would cut off user data.
package write
