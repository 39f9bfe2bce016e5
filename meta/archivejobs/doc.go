// Package archivejobs is the leader's controller for policies and staging. It takes the scheduled
// snapshots, records when tags are read, and has chunk servers do all work with object stores. That includes the jobs
// of package standby.
//
// Policies, staging requests and read times are replicated tables, and the schedule is derived from the
// snapshots that exist, so a new leader simply continues. A job may therefore run twice, or at the same
// time as its predecessor. Package client/archive makes that safe.
//
// # Invariants
//
//   - I1. A policy counts only the snapshots that are in its volume's history, which are those that policies have taken.
//   - I2. Only SetPolicy can reduce a volume's retention, and its caller can preview the loss. After any
//     other change, retention keeps everything that the volume had before. Function effectivePolicy decides
//     that for every change.
//   - I3. No job starts ahead of one of its kind that has been due for longer, so busy names cannot starve the others.
//
// Schedules use the leader's wall clock. A wrong clock shifts them, and loses no data.
package archivejobs
