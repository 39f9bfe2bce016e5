// Package locks has the rules of advisory locks: which ones conflict, and what a program holds after it has taken or released one.
// It keeps no state and does no I/O.
//
// A node keeps the Set of each file that its programs have locked, and stores that whole set at the name server
// whenever it changes. The name server refuses a lock that conflicts with another node's, and keeps the queue of
// waiters.
package locks
