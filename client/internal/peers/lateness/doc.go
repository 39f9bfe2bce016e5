// Package lateness decides when a request to a chunk server is late, and which devices a process should
// avoid. The readers and writers of a process share one [Estimator]. It is pure, and not safe for concurrent use.
//
// It judges a device by its peers, and not by its own past. The peers are the other servers, as they answer
// requests of the same class, operation and size. Full links, an overload, a noisy machine and a
// stalled client slow the peers too, and so need no rule of their own. A dead server sends no replies, so
// it does not affect the baseline for the others.
//
// Fixed times only bound that judgment. They set the earliest and the latest moment at which a request is late,
// the limit while a server has no peers, the penalty that makes a device suspect, and the lengths of a quarantine.
//
// # States
//
// A device is trusted at first. Enough penalty makes it quarantined, until the quarantine ends. If a writer fails
// over from it, it is unanswered until its next reply, and then quarantined for any time that is left. A device
// that is not trusted is suspect.
//
// # Rules
//
//	R1  A request's clock starts when it is sent, and again whenever its server completes an earlier
//	    large request. A backlog always builds up at one server, which is not that server's fault. For the
//	    same reason, a small write among large writes gets the same time limit as they do, and an append that
//	    the server only buffers gets at least the time limit of a sync.
//	R2  A request is late when its clock exceeds several times the peers' recent worst latency,
//	    and several times the worst recent wait in a server's queue.
//	R3  A late request penalizes its device only if there is a witness: a fast peer that has answered
//	    a request that was sent no earlier. If several servers are unresponsive, the witness's request must
//	    have been sent well after they stopped answering.
//	R4  A device's penalty is the time that it has kept such requests waiting, and decays exponentially.
//	    The device is suspect when its penalty is several times that of its peers.
//	R5  A suspect device is avoided for a quarantine period, which doubles with each quick relapse. Its small
//	    requests during the quarantine do not count toward the baseline for its peers. If a writer has failed
//	    over from it, its penalty does not count either, and it is avoided until it answers.
//	R6  A quarantine ends early after a read that mostly waited in the server's queue, and was then served in
//	    time. Hedges cancel the reads that would show that, so a reader repeats one when a device becomes suspect.
//	R7  A read needs no witness if its drive alone has taken several times as long as the peers' drives, and
//	    longer than their whole requests. A stream that waits for its own link or CPU would hide that from R2.
//	    Only peers that have answered recently count here.
//	R8  A suspect device is reported to the cell only after a relapse, and only if its quarantine is several
//	    times as long as those of its peers. Loaded drives all stall now and then.
//
// After the quarantine, ordinary requests use the device again. If it is still slow, detecting that again
// delays them by at most the penalty threshold.
//
// The callers decide what follows. A reader hedges a late request within a budget, and reads around a suspect
// device without a budget (package peers). A writer fails over from a suspect device (package writer).
// Nothing here marks a shard lost. Package e2e/faults has the test scenes. Add a rule only with a scene that
// fails without it.
package lateness
