package layout

import "strings"

// jobOwner begins the owner of a session that a chunk server has for one job.
const jobOwner = "a chunk server's "

// NameServerJob is the job that serves a file system's names.
const NameServerJob = "name server"

// JobOwner names a chunk server's job on a volume to people. It has no pid: that of a
// writer tells what to stop, and a chunk server is not to be stopped for its job.
func JobOwner(job, host string) string { return jobOwner + job + " on " + host }

// IsJob tells whether a session's owner is such a job, which ends by itself.
func IsJob(owner string) bool { return strings.HasPrefix(owner, jobOwner) }

// recoveryOwner begins the owner of a session in which a client recovers a volume.
const recoveryOwner = "a recovery for "

// RecoveryOwner names the session in which a client recovers a volume that it does not write.
func RecoveryOwner(client string) string { return recoveryOwner + client }

// IsRecovery reports whether a session's owner only recovers a volume and then releases it.
func IsRecovery(owner string) bool {
	return strings.HasPrefix(owner, recoveryOwner) || IsJobNamed(owner, "recovery")
}

// IsJobNamed reports whether a session's owner is a chunk server's job of one kind.
func IsJobNamed(owner, job string) bool { return strings.HasPrefix(owner, JobOwner(job, "")) }
