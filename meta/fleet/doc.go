// Package fleet is what the metadata leader knows about chunk servers beyond the
// replicated state, and how it calls them.
//
//   - [Liveness] tracks heartbeats and the device statistics that they carry.
//   - [SlowDevices] decides which devices are slow.
//   - [Prober] finds devices that cannot take new shards although their heartbeats look fine.
//   - [Rejections] remembers servers whose calls were rejected.
//   - [Client] makes the calls.
//
// Operators set maintenance windows, and pause the moves between racks. Those are replicated records.
//
// All else is soft state: a new leader learns it again. Each type has its own mutex, and
// none is held during a call or a wait.
package fleet
