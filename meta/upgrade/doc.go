// Package upgrade decides when a cell's format level rises. It reports how far the servers can be
// rolled back, and which release each server and client runs. Package version defines the levels.
//
// Invariants:
//
//	I1  Finalizing needs every metadata server, and every chunk server that is up, to support the
//	    newest level. A chunk server that is down prevents it unless the administrator skips it.
//	I2  A rollback is reported as possible only to a release that honors all that the cell stores.
//	I3  A leader raises the cell to [version.Base] before it serves any call.
//	I4  Finalizing notifies its caller that a rollback has become impossible.
//	I5  When finalizing returns, every upgraded chunk server that is up uses the newest formats.
package upgrade
