// Package activity turns the chunk servers' counters into rates and into the attainment of latency
// objectives, for the commands and the console.
package activity
