// Package share is the leader's side of quality of service.
//
// [Table] divides the cell-wide reservations and limits of classes and jobs among devices,
// by the demand that heartbeats report. [Controller] admits reservations against the measured
// capacity, and ends them when their TTL runs out. A new leader starts every TTL again.
//
// Once a tenant is throttled by a limit, that limit is no longer divided by demand, and package regulate
// controls it instead. It also raises a reservation that falls short. The limits of single volumes are
// divided among sessions, not devices.
//
// The leader checks a reservation against its class's limit, so two simultaneous requests
// can exceed that limit. The state machine guards the capacity.
//
// A job's reservation is divided only among the devices that receive I/O tagged with the job. The Table
// gives the job's tenant what the job leaves unused. The Table and the jobs each have a mutex, and
// neither is held while the other is taken.
package share
