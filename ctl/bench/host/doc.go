// Package host measures the processes of a benchmark on this machine: their processor time
// and peak memory, and how busy other processes keep the cores.
//
// This package is frozen and not for users. Its released names are kept for compatibility, but new code
// belongs in an internal package.
package host
