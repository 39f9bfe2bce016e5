// Package slurm gives a Slurm job the bandwidth, datasets, file systems and scratch space that its #STRAKE
// directives ask for. Controller runs beside slurmctld, from the hooks of burst_buffer/lua.
// Node runs in the prolog and the epilog.
//
// The package keeps no record of jobs. Each step asks Slurm for the job's user and directives,
// and derives the same Plan from them. Reservations and scratch volumes carry the job's ID in
// their names. Every step can therefore be killed at any point and repeated, and Sync can free the
// resources of a job whose teardown never ran.
//
// # Invariants
//
//   - I1. Directives never reach a shell. Only values that have been parsed are passed on.
//   - I2. Whatever a directive names is looked up as the job's tenant, so the cell checks access.
//   - I3. Check, which runs while slurmctld holds its locks, calls neither Slurm nor the cell.
//   - I4. Sync frees none of a job's resources unless Slurm has said that the job is over, is held or has no directives.
//   - I5. A fault fails only jobs with directives. The scripts in deploy/slurm never drain a node.
//   - I6. A job's user can create or rename nothing in the job's directory, except inside the
//     file systems that are mounted there. Root mounts, unmounts and deletes there by path.
package slurm
