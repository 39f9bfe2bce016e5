package slurm

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"strake/internal/errs"
)

// JobID is Slurm's number of a job. Each task of an array has its own.
type JobID uint32

// ParseJobID parses a job's number.
func ParseJobID(text string) (JobID, error) {
	n, err := strconv.ParseUint(strings.TrimSpace(text), 10, 32)
	if err != nil || n == 0 {
		return 0, errs.New(errs.InvalidArgument, "", "%q is not the number of a Slurm job", text)
	}
	return JobID(n), nil
}

func (id JobID) String() string { return strconv.FormatUint(uint64(id), 10) }

// Job is what Slurm knows about a job. The zero value is a job that it does not know.
type Job struct {
	ID           JobID
	State        string // as squeue prints it
	UID, GID     uint32
	Priority     uint32
	AdminComment string
	Directives   string // "" if it has none
	Leader       JobID  // the first component of its heterogeneous job, or 0
	Submitted    string // changes when it is requeued
}

// The states that are treated specially.
const (
	pending    = "PENDING"
	running    = "RUNNING"
	suspended  = "SUSPENDED"
	completing = "COMPLETING"
)

// over reports whether the job has ended. A state that a later Slurm adds counts as alive, so that Sync
// never frees a live job's resources (I4 in doc.go).
func (j Job) over() bool {
	return slices.Contains([]string{"", "BOOT_FAIL", "CANCELLED", "COMPLETED", "DEADLINE", "FAILED", "NODE_FAIL",
		"OUT_OF_MEMORY", "PREEMPTED", "REVOKED", "SPECIAL_EXIT", "TIMEOUT"}, j.State)
}

// abandoned reports whether storage under the job's ID has no user. If the job has no directives, the
// storage belongs to an earlier job with the same ID, since Slurm reuses IDs.
func (j Job) abandoned() bool { return j.over() || j.Directives == "" }

func (j Job) held() bool { return j.State == pending && j.Priority == 0 }

// Scheduler is the part of Slurm that this package uses.
type Scheduler interface {
	// Cluster returns ClusterName.
	Cluster(ctx context.Context) (string, error)
	// Owner returns a short ID that tells this cluster from others of the same name.
	Owner(ctx context.Context) (string, error)
	// Jobs returns all jobs if id is 0, and otherwise at least that job, if Slurm knows it. For the
	// leader of a heterogeneous job, it returns all components.
	Jobs(ctx context.Context, id JobID) (map[JobID]Job, error)
	// SetAdminComment replaces a job's AdminComment.
	SetAdminComment(ctx context.Context, id JobID, text string) error
	// Groups returns the groups that a user is a member of.
	Groups(ctx context.Context, uid uint32) ([]uint32, error)
}

// Commands is a Scheduler that runs squeue, scontrol and id, from PATH.
type Commands struct{}

// Lines of `scontrol show config`.
var (
	clusterPattern     = regexp.MustCompile(`(?m)^ClusterName\s*= (\S+)`)
	controllerPattern  = regexp.MustCompile(`(?m)^(?:SlurmctldHost\[0\]|SlurmctldPort)\s*= (\S+)`)
	privateJobsPattern = regexp.MustCompile(`(?m)^PrivateData\s*= .*\b(jobs|all)\b`)
	slurmUserPattern   = regexp.MustCompile(`(?m)^SlurmUser\s*= .*\((\d+)\)`)
)

// Cluster implements Scheduler. Every step starts with it, so it also refuses a user from whom
// Slurm hides jobs: they would count as over (I4).
func (Commands) Cluster(ctx context.Context) (string, error) {
	if name := os.Getenv("SLURM_CLUSTER_NAME"); name != "" && os.Getuid() == 0 { // set for the prolog
		return name, nil
	}
	out, err := output(ctx, "scontrol", "show", "config")
	if err != nil {
		return "", err
	}
	return clusterOf(out, os.Getuid())
}

func clusterOf(config string, uid int) (string, error) {
	name, slurmUser := clusterPattern.FindStringSubmatch(config), slurmUserPattern.FindStringSubmatch(config)
	if name == nil {
		return "", errs.New(errs.Unavailable, "", "scontrol shows no ClusterName")
	}
	if privateJobsPattern.MatchString(config) && uid != 0 && (slurmUser == nil || slurmUser[1] != strconv.Itoa(uid)) {
		return "", errs.New(errs.PermissionDenied, "", "PrivateData in slurm.conf may hide other users' jobs from user %d", uid).
			WithHint("run this command as SlurmUser or root")
	}
	return name[1], nil
}

// Owner implements Scheduler. The ID is a hash of the primary controller's address.
func (Commands) Owner(ctx context.Context) (string, error) {
	out, err := output(ctx, "scontrol", "show", "config")
	return ownerOf(out), err
}

func ownerOf(config string) string {
	hash := sha256.New()
	for _, line := range controllerPattern.FindAllStringSubmatch(config, -1) {
		fmt.Fprintln(hash, line[1])
	}
	return hex.EncodeToString(hash.Sum(nil))[:ownerLength]
}

// jobFields are squeue's names of the fields of Job.
var jobFields = []string{"JobID", "State", "UserID", "GroupID", "PriorityLong", "Admin_Comment", "BurstBuffer", "HetJobID", "SubmitTime"}

// Jobs implements Scheduler.
func (Commands) Jobs(ctx context.Context, id JobID) (map[JobID]Job, error) {
	end := "|" + rand.Text() // ends each field; a user who knew it could forge another job's record
	args := []string{"--noheader", "--local", "--all", "--states=all", "--Format=" + strings.Join(jobFields, ":0"+end+",") + ":0" + end}
	if id != 0 {
		args = append(args, "--jobs="+id.String())
	}
	out, err := output(ctx, "squeue", args...)
	if err != nil && (id == 0 || !strings.Contains(err.Error(), "Invalid job id")) {
		return nil, err
	}
	return parseJobs(out, end)
}

// parseJobs refuses output that it does not understand, since a missing job counts as over.
func parseJobs(out, end string) (map[JobID]Job, error) {
	fields := strings.Split(out, end)
	last := len(fields) - 1
	if last%len(jobFields) != 0 || strings.TrimSpace(fields[last]) != "" {
		return nil, errs.New(errs.Version, "read the output of squeue", "unexpected text: %.200q", out)
	}
	jobs := map[JobID]Job{}
	for f := range slices.Chunk(fields[:last], len(jobFields)) {
		n, err := numbers(f[0], f[2], f[3], f[4])
		if err != nil || f[1] == "" {
			return nil, errs.New(errs.Version, "read the output of squeue", "unexpected fields: %.200q", f[:5])
		}
		text := func(field string) string { return strings.TrimPrefix(field, "(null)") }
		leader, _ := ParseJobID(f[7]) // "N/A" for an ordinary job
		jobs[JobID(n[0])] = Job{ID: JobID(n[0]), State: f[1], UID: n[1], GID: n[2], Priority: n[3], AdminComment: text(f[5]), Directives: text(f[6]),
			Leader: leader, Submitted: f[8]}
	}
	return jobs, nil
}

func numbers(texts ...string) (list []uint32, _ error) {
	for _, text := range texts {
		n, err := strconv.ParseUint(strings.TrimSpace(text), 10, 32)
		if err != nil {
			return nil, err
		}
		list = append(list, uint32(n))
	}
	return list, nil
}

// SetAdminComment implements Scheduler.
func (Commands) SetAdminComment(ctx context.Context, id JobID, text string) error {
	_, err := output(ctx, "scontrol", "update", "JobId="+id.String(), "AdminComment="+text)
	return err
}

// Groups implements Scheduler. It runs id because a static program can't see LDAP accounts.
func (Commands) Groups(ctx context.Context, uid uint32) ([]uint32, error) {
	out, err := output(ctx, "id", "-G", strconv.FormatUint(uint64(uid), 10))
	if err != nil {
		return nil, err
	}
	return numbers(strings.Fields(out)...)
}

// output runs a program, without the variables that make squeue hide jobs. Error: Unavailable.
func output(ctx context.Context, program string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = &stderr
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "SQUEUE_") || strings.HasPrefix(v, "SLURM_CLUSTERS=") })
	out, err := cmd.Output()
	if err != nil {
		return "", errs.New(errs.Unavailable, "run "+program, "%v: %s", err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(out), nil
}
