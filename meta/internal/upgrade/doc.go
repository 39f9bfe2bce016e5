// Package upgrade decides when a cell's format level rises. It reports how far the servers can be
// rolled back, and which release each server and client runs. Package formatlevel defines the levels.
//
// Invariants:
//
//	I1  Finalizing needs every metadata server, and every chunk server that is up, to support the
//	    newest level. A chunk server that is down prevents it unless the administrator skips it.
//	I2  A rollback is reported as possible only to a release that honors all that the cell stores.
//	I3  Records that release 0.3.0 would open but not honor raise the level as soon as every
//	    metadata server supports that, so that 0.3.0 refuses to start.
//	I4  If the level rises during a call, the caller is notified.
//	I5  When finalizing returns, every upgraded chunk server that is up uses the newest formats.
package upgrade
