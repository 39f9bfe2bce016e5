// Package failslow detects fail-slow devices: those that respond, but so slowly that
// clients do better without them.
//
// A Judge holds the evidence of one leader's term, and returns verdicts. It reads no clock, and takes no
// action. The leader records a verdict, and then keeps new segments and writers away from the device.
// A verdict never marks a shard lost.
//
// # Evidence
//
// Each chunk server probes its devices with a small durable write and a small read, and does so more
// often while a device is suspected. A probe is slow if it takes several times the median of the other
// servers' devices, unless the device has moved much more data than they have. Clients report a
// device whose requests are much slower than those of others. A report expires, or is withdrawn.
//
// A device is slow in any of three cases:
//
//   - Many probes in a row were slow.
//   - A much larger share of its recent probes was slow than on the other servers (see history).
//   - Two witnesses agree. The device's own server is a witness after a few slow probes in a row. All
//     sessions of a tenant count as one witness, and a session that reports more than a quarter of the
//     devices does not count.
//
// # Recovery
//
// A slow device is up again once it has been fast, and has met none of those cases, for its hold time. One
// witness therefore cannot keep it slow either. The hold doubles with each quick relapse. The limit for a
// fast probe is lower than that for a slow one, which gives hysteresis.
//
// # Invariants
//
//	I1  Look returns at most one verdict for a device, and it differs from the previous one.
//	I2  A slow device has met one of the three cases, or was slow when the term began.
//	I3  A device keeps one report for each session, and at most maxReports.
//
// A Judge is not safe for concurrent use.
package failslow
