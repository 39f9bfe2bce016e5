// Package plan shares the reconcile.Planner of a leader's term between the calls that
// report heartbeats and renewals, and the loop that asks for tasks.
//
// One mutex guards the planner and its clock. Nothing blocks while it is held.
package plan
