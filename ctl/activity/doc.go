// Package activity describes what a cell is doing, for both the commands and the console: its health, its standbys, its
// rates, and the attainment of its latency objectives.
package activity
