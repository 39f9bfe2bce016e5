// Package host measures the processes of a benchmark on this machine: their processor time
// and peak memory, and how busy other processes keep the cores.
//
// This package is frozen and not for users: released names stay, and new code goes under internal.
package host
