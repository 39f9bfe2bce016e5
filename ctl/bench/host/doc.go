// Package host measures the processes of a benchmark on this machine: their processor time
// and peak memory, and how busy other processes keep the cores.
package host
