// Package slurm tests the files of deploy/slurm, unchanged, with a real slurmctld, two slurmd and
// munge, and a cell with TLS. `make test-slurm` runs it, as root. The test has network, mount and
// PID namespaces of its own, so it touches no Slurm of the machine and leaves no process behind.
package slurm
