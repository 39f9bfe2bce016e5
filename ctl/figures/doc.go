// Package figures turns the measurements in docs/figures.toml into the page on performance, its
// charts and the README's table. That file describes its own format. The package does no I/O.
package figures
