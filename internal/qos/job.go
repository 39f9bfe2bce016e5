package qos

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"strings"

	"strake/internal/layout"
)

// JobID identifies a tenant's job on the data path; 0 is no job. It is a hash of the names, so a
// client needs no lookup, and can start before its reservation exists. The top bit is set and
// the low byte is zero, which leaves 55 bits. The derivation is frozen.
type JobID uint64

// JobBit is set in every JobID.
const JobBit = 1 << 63

// JobOf returns the ID of a job, whose name may start with "tenant/". An empty name gives 0.
func JobOf(tenant, name string) JobID {
	if name == "" {
		return 0
	}
	sum := sha256.Sum256([]byte(JobName(tenant, name)))
	return JobID(binary.LittleEndian.Uint64(sum[:])&^0xff | JobBit)
}

// JobName returns the full name of a job, "tenant/name".
func JobName(tenant, name string) string {
	prefix := cmp.Or(tenant, layout.DefaultTenant) + "/"
	return prefix + strings.TrimPrefix(name, prefix)
}

// ServiceJob is the job of the list and probe requests that clients of every class send in the inference
// class. A separate job gives them their own queue, so real inference requests do not wait behind the lists
// and probes of many clients. No client can name this job, because it lacks JobBit.
const ServiceJob JobID = 1
