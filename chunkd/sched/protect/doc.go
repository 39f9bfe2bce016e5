// Package protect is a chunk server's part in enforcing latency objectives (docs/guides/qos.md#enforce-an-objective).
//
// The [Counter] counts the requests of protected classes. The [Reporter] sends those counts to the metadata leader, whose
// reply has a ceiling for each class that must be slowed. The leader sees enough requests to steer to a 99th percentile, but
// it takes most of a second to react. For that time, each server has a guard. Like TCP's congestion window, the guard's
// allowance for a class starts low, grows while the server's own requests are on time, and halves when they are late.
// A class runs at the lower of its ceiling and its allowance. A [Window] bounds the bytes in flight on each
// of the class's connections.
//
// # Invariants
//
//   - Once a protected class has been idle on this server for idleAfter, no other class is slowed on its behalf.
//   - Ceilings and allowances are kept when the protected or the slowed class pauses, and when the leader changes.
//   - A class that already runs when the protected class starts does not go through a slow start.
//   - A class's reads do not raise the allowance of its writes, except by raising the minimum allowance,
//     which is a fraction of the class's peak rate.
//   - The guard trusts only the server's own clock, and ignores the tenants that the leader has exempted.
package protect
