// Package eventlog keeps the recent events of a cell for `strake events`, and logs the
// important ones.
//
// Every metadata server records the commands that it applies, with the leader's
// timestamps, so a new leader continues with its own event log. After a restart the event log
// begins with what the Raft log still holds. Events that do not come from a command are known only to
// the leader that saw them.
package eventlog
