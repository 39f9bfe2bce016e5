package slurm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"strake/ctl/csi/launcher"
	"strake/internal/errs"
	"strake/node/export/attach"
)

// JobsDir has a directory for each job with storage on this node. The task prolog names it too.
const JobsDir = "/run/strake/jobs"

// The entries of a job's directory, which belongs to root.
const (
	environmentFile = "environment" // the task prolog's output; it exists once everything works
	failureFile     = "failure"     // the task prolog's output after a failure
	datasetsDir     = "datasets"
	fileSystemsDir  = "fs"
	scratchDir      = "scratch"
	logsDir         = "logs"
	mountLog        = "strake/mount.log" // in logsDir, where `strake mount` expects it
	prefetchDir     = "prefetch"         // a PID file for each prefetch
)

const exportPrefix = "export " // starts each line in environmentFile

// prologTimeout bounds the wait for a cell that stops answering during the prolog.
const prologTimeout = 5 * time.Minute

// Node does the work of the prolog and the epilog. It needs root.
type Node struct {
	Site
	Name     string // Slurm's name of this node
	Cell     string // the addresses that jobs get
	Dir      string // JobsDir
	Host     attach.Host
	Launcher launcher.Local
	// BadConfig is why the configuration did not load. It fails only jobs with directives.
	BadConfig error
}

// Prepared is the result of Prolog.
type Prepared struct {
	Environment []string `json:"environment"`
	// Failure is why the job did not get its storage. Its tasks print it, and do not start.
	Failure string `json:"failure,omitempty"`
}

// Prolog mounts a job's datasets, file systems and scratch space, and starts to prefetch. It returns an error
// only if the job has directives and the node is at fault (I5 in doc.go).
func (n Node) Prolog(ctx context.Context, id JobID) (Prepared, error) {
	none := Prepared{Environment: []string{}}
	var job Job
	if err := retry(ctx, func() (err error) { job, err = n.job(ctx, id); return err }); err != nil {
		// Most jobs need no storage. The task prolog stops the jobs that do need it.
		n.Logger.Warn("looking up the job failed", "job", id, "err", err)
	}
	// The job may have run here before it was requeued, or Slurm may have used its ID before.
	if job.Directives == "" || job.owner() != id || n.ownerOf(id) != id {
		n.warnOfLeftovers(id, n.release(ctx, id))
	}
	if job.Directives == "" {
		return none, nil
	}
	n.releaseStale(ctx, job.owner())
	if err := makeDirs(filepath.Dir(n.Dir), n.Dir); err != nil {
		return none, err
	}
	unlock, err := n.lock(job.owner())
	if err != nil {
		return none, err
	}
	defer unlock()
	if environment := n.sharedEnvironment(job); environment != nil {
		return Prepared{Environment: environment}, n.join(job)
	}
	if err := errors.Join(n.release(ctx, job.owner()), makeDirs(n.path(job.owner())), n.join(job)); err != nil {
		return none, err
	}
	job.ID = job.owner()
	environment, err := n.prepare(ctx, job)
	if err != nil {
		return n.fail(job.ID, err)
	}
	return Prepared{Environment: environment}, writeLines(n.path(job.ID, environmentFile), exportPrefix, environment)
}

// fail makes the job's tasks print the cause instead of starting.
func (n Node) fail(id JobID, cause error) (Prepared, error) {
	text := fmt.Sprintf("strake: job %s did not get its storage on %s: %v", id, n.Name, cause)
	if hint := errs.HintOf(cause); hint != "" {
		text += "\n  try: " + hint
	}
	err := writeLines(n.path(id, failureFile), "print ", strings.Split(text, "\n"))
	if errors.As(cause, &nodeFault{}) {
		err = cause
	}
	return Prepared{Environment: []string{}, Failure: text}, err
}

// nodeFault marks an error that any other job would get on this node too.
type nodeFault struct{ error }

func (f nodeFault) Unwrap() error { return f.error }

func (n Node) path(id JobID, elem ...string) string {
	return filepath.Join(n.Dir, id.String(), filepath.Join(elem...))
}

// prepare returns the job's environment.
func (n Node) prepare(ctx context.Context, job Job) ([]string, error) {
	if err := cmp.Or(n.BadConfig, grant(n.path(job.ID), job.UID, mayRead|mayEnter)); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, prologTimeout)
	defer cancel()
	cluster, err := n.Slurm.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	p, err := n.plan(ctx, cluster, job)
	if err != nil {
		return nil, err
	}
	env := []string{"STRAKE_CELL=" + n.Cell, "STRAKE_JOB=" + p.Job, "STRAKE_JOB_DIR=" + n.path(job.ID)}
	if p.Class != "" {
		env = append(env, "STRAKE_CLASS="+p.Class)
	}
	if len(n.Tenants) > 0 {
		env = append(env, "STRAKE_TENANT="+p.Tenant)
	}
	n.Launcher.Env = env
	if err := n.mountAll(ctx, job, p); err != nil {
		return nil, err
	}
	if len(p.FileSystems) > 0 {
		env = append(env, "STRAKE_FS="+n.path(job.ID, fileSystemsDir, mountName(p.FileSystems[0])), "STRAKE_FS_DIR="+n.path(job.ID, fileSystemsDir))
	}
	if len(p.Datasets) > 0 {
		env = append(env, "STRAKE_DATASET="+n.path(job.ID, datasetsDir, mountName(p.Datasets[0])), "STRAKE_DATASETS="+n.path(job.ID, datasetsDir))
	}
	if p.Scratch > 0 {
		if err := n.mountScratch(ctx, job, p); err != nil {
			return nil, err
		}
		env = append(env, "STRAKE_SCRATCH="+n.path(job.ID, scratchDir))
	}
	return env, nil
}

// mountAll mounts the datasets and file systems, and prefetches, on behalf of the job's user. The agent
// therefore confines all of that to the user's tenant, and fills that tenant's cache.
func (n Node) mountAll(ctx context.Context, job Job, p Plan) error {
	if len(p.Datasets)+len(p.FileSystems) == 0 {
		return nil
	}
	if _, err := os.Stat("/dev/fuse"); err != nil {
		return nodeFault{errs.New(errs.Unavailable, "", "%v", err).WithHint("run `modprobe fuse`")}
	}
	parent, logs := n.path(job.ID, datasetsDir), n.path(job.ID, logsDir)
	if err := n.makeMountDirs(job); err != nil {
		return err
	}
	user := fmt.Sprintf("--user=%d:%d", job.UID, job.GID)
	for _, group := range p.groups {
		user += fmt.Sprint(",", group)
	}
	mounter := n.Launcher
	mounter.Flags, mounter.Env = slices.Concat(mounter.Flags, []string{user}), slices.Concat(mounter.Env, []string{"XDG_CACHE_HOME=" + logs})
	for _, name := range p.FileSystems {
		dir := n.path(job.ID, fileSystemsDir, mountName(name))
		if err := mounter.Launch(ctx, launcher.Request{Verb: launcher.Mount, Name: name, Job: p.Job, Class: p.Class, Dir: dir}); err != nil {
			return err
		}
	}
	for _, name := range p.Datasets {
		if err := mounter.Launch(ctx, launcher.Request{Verb: launcher.Mount, Name: name, Job: p.Job, Class: p.Class, Dir: filepath.Join(parent, mountName(name))}); err != nil {
			return err
		}
		if p.NoPrefetch {
			continue
		}
		prefetch := n.Launcher.Command(context.WithoutCancel(ctx), "prefetch", "--class="+p.Class, "--", name)
		if err := startDetached(prefetch, n.path(job.ID, prefetchDir, mountName(name)), job, p.groups); err != nil {
			return err
		}
	}
	return nil
}

// makeMountDirs creates the parents of the mounts, and the log that they append to as the user.
func (n Node) makeMountDirs(job Job) error {
	log := n.path(job.ID, logsDir, mountLog)
	for _, dir := range []string{n.path(job.ID, datasetsDir), n.path(job.ID, fileSystemsDir), n.path(job.ID, logsDir), filepath.Dir(log)} {
		if err := os.Mkdir(dir, 0o700); err != nil {
			return err
		}
		if err := grant(dir, job.UID, mayRead|mayEnter); err != nil {
			return err
		}
	}
	if err := os.WriteFile(log, nil, 0o600); err != nil {
		return err
	}
	return errors.Join(grant(log, job.UID, mayRead|mayWrite), makeDirs(n.path(job.ID, prefetchDir)))
}

// Epilog undoes Prolog. It calls neither Slurm nor the cell, and leaves the volume to Teardown.
func (n Node) Epilog(ctx context.Context, id JobID) error {
	if _, err := os.Lstat(n.path(id)); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	owner := n.ownerOf(id)
	unlock, err := n.lock(owner)
	if err != nil {
		return errs.As(err, errs.Unavailable, "release the storage of job %s", id)
	}
	defer unlock()
	if !n.leave(owner, id) {
		return nil
	}
	return n.release(ctx, owner)
}

// release removes a job's directory with all that is mounted there, or a component's link.
func (n Node) release(ctx context.Context, id JobID) error {
	if info, err := os.Lstat(n.path(id)); errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err == nil && !info.IsDir() {
		return os.Remove(n.path(id))
	}
	// These files are removed first, so that a later job with this ID is not affected by what remains.
	err := errors.Join(os.RemoveAll(n.path(id, environmentFile)), os.RemoveAll(n.path(id, failureFile)))
	err = errors.Join(err, stopDetached(n.path(id, prefetchDir)), n.discardScratch(ctx, id), unmountAll(n.path(id, scratchDir)))
	datasets, _ := os.ReadDir(n.path(id, datasetsDir)) // it may have none
	for _, d := range datasets {
		err = errors.Join(err, unmountAll(n.path(id, datasetsDir, d.Name())))
	}
	fileSystems, _ := os.ReadDir(n.path(id, fileSystemsDir))
	for _, d := range fileSystems {
		dir := n.path(id, fileSystemsDir, d.Name())
		err = errors.Join(err, unmountAll(dir), os.Remove(dir)) // Remove fails on a mount; RemoveAll would delete its files
	}
	if err == nil {
		// The user may have left something that can't be removed, which must not drain the node (I5).
		if err := os.RemoveAll(n.path(id)); err != nil {
			n.Logger.Warn("removing a job's directory failed", "job", id, "err", err)
		}
	}
	return errs.As(err, errs.Unavailable, "release the storage of job %s", id)
}

// releaseStale cleans up after jobs whose epilog never ran, because slurmd was down when they ended.
func (n Node) releaseStale(ctx context.Context, except JobID) {
	entries, _ := os.ReadDir(n.Dir) // it may not exist yet
	for _, e := range entries {
		id, err := ParseJobID(e.Name())
		if err != nil || id == except {
			continue
		}
		job, err := n.job(ctx, id)
		if err == nil && job.abandoned() {
			err = n.release(ctx, id)
		}
		n.warnOfLeftovers(id, err)
	}
}

func (n Node) warnOfLeftovers(id JobID, err error) {
	if err != nil {
		n.Logger.Warn("cleaning up after an earlier job failed", "job", id, "err", err)
	}
}
