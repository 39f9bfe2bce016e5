// Package space accounts for the space that volumes and tenants use and are promised
// (docs/internals/space.md#back-pressure).
//
// Its [Governor] is the shell of package govern, which decides how much each volume may take and
// which garbage collectors must work. It summarizes the leader's state for those decisions, wakes the
// collectors, and explains refusals.
package space
