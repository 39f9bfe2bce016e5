// Package session is the leader's soft state about clients.
//
//   - [Table] queues the events that each session fetches when it renews.
//   - [Barriers] asks writers to flush, and creates snapshots from their answers.
//   - [MoveLimiter] limits how often writers may leave a slow server.
//   - [BlockedWriters] remembers which writers wait, and for what.
//
// None of this state is authoritative: sessions and leases end only through replicated commands. Each type
// has its own mutex, which is never held during a wait.
package session
