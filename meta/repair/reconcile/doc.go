// Package reconcile decides what the metadata leader does next. It compares the replicated state with the heartbeats
// and renewals that the leader receives, and returns tasks.
//
// It decides which servers are down, which sessions have expired, which segments to finalize, drop or
// delete, which volumes to recover or purge, and how long to wait before a retry. It has no clock,
// connection or log. The caller reports what it received and when, asks for a plan, runs the tasks, and
// reports how each ended. A task that changes the state ends in a command, and the next plan sees the
// result. A new leader therefore simply continues with a new Planner.
//
// All times come from the leader's monotonic clock, with an arbitrary origin. A server or session that has not been
// in contact yet is timed from the start of the term, so a new leader gives each one its full timeout. Only the
// retention of removed volumes also uses the wall clock; see WallClock.
//
// # Invariants
//
//	I1  A task that was issued is not issued again before Done.
//	I2  A task that failed waits longer each time, between Limits.Backoff and Limits.MaxBackoff.
//	I3  A plan has at most Limits.Plan tasks for each 250 servers, and reads at most Limits.Scan records of each
//	    listing. The next plan resumes where it stopped, so blocked work does not starve the work behind it.
//	I4  Plans converge. If all servers stay up and tasks succeed, the plans become empty, and nothing is then
//	    left to finalize, drop, delete or recover.
//	    Each segment then has the best spacing that the devices allow, unless Planner.Obstacle says why not. No move
//	    for balance worsens a spacing, so the two kinds of move never undo each other.
//	I5  The same calls produce the same plans.
//
// A Planner is not safe for concurrent use.
package reconcile
