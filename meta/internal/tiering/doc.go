// Package tiering is the leader's controller for policies and staging. It takes the scheduled
// snapshots, records when tags are read, and has chunk servers do all work with object stores.
//
// Policies, requests to stage and the times of reads are replicated tables, and the schedule
// follows from the snapshots that exist, so a new leader simply continues. A job may therefore
// run twice, or at the same time as its predecessor. Package client/archive makes that safe.
//
// Schedules use the leader's wall clock. A wrong clock shifts them, and loses no data.
package tiering
