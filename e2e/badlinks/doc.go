// Package badlinks tests a cell whose servers send heartbeats over links on which they cannot work.
// The whole matrix runs on fake time. `make test-links` runs some cases on the kernel's network.
package badlinks
