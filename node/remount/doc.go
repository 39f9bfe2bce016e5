// Package remount keeps a mount alive when its process is replaced or crashes. Each process that takes part runs the mount's own
// command line, and learns its role from a variable.
//
// For a planned restart, [Restart] asks the mount through a socket. The mount first runs the new program as a trial, which opens what
// is mounted, and exits.
// The mount then suspends its work and executes the program, so its process ID stays.
//
// For a crash, a mount in the background has a standby: a child that holds the connection open and waits. When the mount's process is
// gone, the standby takes its place and starts a standby of its own. The standby also takes over if a
// planned restart fails after the point of no return, which rolls the restart back.
//
// Package executable decides which programs a mount may run.
package remount
