// Package advisory keeps the advisory locks that a node's programs hold on one file in sync with the name
// server. It knows nothing of the file's content, which its caller commits before an unlock.
//
// What the name server has stored always covers what is held (F9). So the node adds a lock there first,
// and removes it there last. If no other node uses the file's locks, the name server stores a
// delegation instead, and the node needs no calls. The node leaves Lock.Session at 0, and the name
// server fills it in.
//
// A lock is held, lapsed or lost. It lapses when the node learns that its session has ended, and
// still counts as held then, because no change can reach the name server. The next session reclaims it
// before doing anything else. If that fails, the lock is lost until its program releases it (F13).
//
// Comments call the node's mutex mu: see package connection.
package advisory
