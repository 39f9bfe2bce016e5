package layout

import "strings"

// jobOwner is the prefix of the owner of a session that a chunk server opens for one job.
const jobOwner = "a chunk server's "

// NameServerJob is the job that serves a file system's names.
const NameServerJob = "name server"

// JobOwner returns the human-readable session owner for a chunk server's job on a volume. It includes no pid. A
// writer's pid shows an operator which process to stop, but a chunk server should not be stopped because of a job.
func JobOwner(job, host string) string { return jobOwner + job + " on " + host }

// IsJob reports whether a session's owner is a chunk server's job, which ends by itself.
func IsJob(owner string) bool { return strings.HasPrefix(owner, jobOwner) }

// recoveryOwner is the prefix of the owner of a session in which a client recovers a volume.
const recoveryOwner = "a recovery for "

// RecoveryOwner names the session in which a client recovers a volume that it does not write.
func RecoveryOwner(client string) string { return recoveryOwner + client }

// IsRecovery reports whether a session's owner only recovers a volume and then releases it.
func IsRecovery(owner string) bool {
	return strings.HasPrefix(owner, recoveryOwner) || IsJobNamed(owner, "recovery")
}

// IsJobNamed reports whether a session's owner is a chunk server's job of one kind.
func IsJobNamed(owner, job string) bool { return strings.HasPrefix(owner, JobOwner(job, "")) }
