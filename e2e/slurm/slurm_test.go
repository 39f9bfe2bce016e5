package slurm

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/e2e/archive/s3test"
)

// TestSlurm shares one site among its parts, since that takes long to start.
func TestSlurm(t *testing.T) {
	s := newSite(t)
	s.dataset(t, "vision/faces@v1", 4)
	s.dataset(t, "speech/voices@v1", 4)
	t.Run("together", func(t *testing.T) {
		for name, test := range map[string]func(*testing.T){
			"AJobGetsItsStorageOnEachNode":          s.storage,
			"ItsIOCountsAgainstItsReservation":      s.accounting,
			"TheSecondJobWaitsThenRuns":             s.secondJobWaits,
			"MalformedDirectivesAreRefusedAtSubmit": s.malformed,
			"UsersGetOnlyTheirTenantsData":          s.tenants,
			"AnArchivedDatasetComesBack":            s.archived,
			"ScancelFreesEverything":                s.scancel,
			"AFailedMountFailsOnlyItsJob":           s.failedMount,
			"ArraysAndInteractiveJobs":              s.arraysAndSrun,
			"AJobsFilesOutlastIt":                   s.files,
			"HeterogeneousJobs":                     s.heterogeneous,
			"TheOptionNeedsNoPrefix":                s.bareOption,
			"ABenchmarkOnTwoNodesGivesOneReport":    s.benchmark,
		} {
			t.Run(name, func(t *testing.T) { t.Parallel(); test(t) })
		}
	})
	if t.Failed() {
		return
	}
	t.Run("SlurmctldIsSlow", s.slowController)
	s.awaitIdle(t)
	if t.Run("StrakeIsBrokenOnANode", s.brokenNode) && t.Run("ANodeFails", s.nodeFailure) && t.Run("SlurmctldIsKilled", s.controllerRestart) && t.Run("TheCellIsDown", s.cellDown) {
		s.awaitIdle(t)
	}
}

func (s *site) storage(t *testing.T) {
	j := s.submit(t, "alice", `#SBATCH --nodes=2
#STRAKE bandwidth=1MiB/s class=inference \
#STRAKE dataset=faces@v1 scratch=64MiB
env | grep ^STRAKE_
srun sh -ec 'cat $STRAKE_DATASET/name; cd $STRAKE_SCRATCH; echo $SLURMD_NODENAME >mine; sync mine; echo scratch has $(ls) of $(cat mine)'
sbatch --parsable --output=%j.out --wrap 'echo nested: ${STRAKE_JOB-none} ${STRAKE_SCRATCH-none}' >nested`+pause)
	j.await("paused")
	dir := "/run/strake/jobs/" + j.id
	wantText(t, j.output(), "STRAKE_CELL="+s.cluster.Cell, "STRAKE_JOB="+j.name(), "STRAKE_CLASS=inference", "STRAKE_TENANT=vision",
		"content of vision/faces@v1", "scratch has mine of n1", "scratch has mine of n2")
	own := "vision/" + j.name()
	j.holds(own, own+".n1", own+".n2")
	for node := range s.nodes {
		await(t, "the dataset is in the tenant's cache", func() (string, bool) {
			log := run(t, s.on(node, "cat", dir+"/prefetch/faces@v1.log")...)
			return log, strings.Contains(log, "fetched_bytes")
		})
		var again struct {
			Cached  int64 `json:"cached_bytes"`
			Fetched int64 `json:"fetched_bytes"`
		}
		check(t, json.Unmarshal([]byte(run(t, s.on(node, as("alice", "strake", "prefetch", "faces@v1", "-o", "json")...)...)), &again))
		if again.Fetched > 0 || again.Cached < 4<<20 {
			t.Errorf("%s: after the job's prefetch, another finds %+v", node, again)
		}
		for _, file := range []string{"/datasets/faces@v1/big", "/scratch/mine", "/environment"} {
			out, _ := try(s.on(node, as("bob", "wc", "-c", dir+file)...)...)
			wantText(t, out, "Permission denied")
		}
	}
	// PrologFlags=RunInJob can give a job a mount namespace that is older than its mounts.
	out, _ := try(s.on("n1", "unshare", "--mount", "sh", "-c", "umount -l $0/datasets/* $0/scratch; SLURM_JOB_ID=$1 /etc/slurm/strake-task-prolog", dir, j.id)...)
	wantText(t, out, "does not see its mounts")
	job{s, t, run(t, "cat", "nested")}.await("nested: none none")
	j.finish()
	j.awaitFreed()
}

func (s *site) files(t *testing.T) {
	s.admin(t, "fs", "create", "vision/runs", "--size", "64MiB")
	other := s.submit(t, "bob", "#STRAKE fs=vision/runs\ntrue\n")
	j := s.submit(t, "alice", `#SBATCH --nodes=2
#STRAKE fs=runs
srun sh -ec 'mkdir -p $STRAKE_FS/out; echo $SLURMD_NODENAME >$STRAKE_FS/out/$SLURMD_NODENAME'
echo saved by $(cat $STRAKE_FS/out/*)`+pause)
	j.await("saved by n1 n2", "paused")
	out, _ := try(s.on("n1", as("bob", "ls", "/run/strake/jobs/"+j.id+"/fs/runs")...)...)
	wantText(t, out, "Permission denied")
	j.finish()
	j.awaitFreed()
	s.admin(t, "snapshot", "create", "vision/runs@done")
	s.submit(t, "alice", "#STRAKE fs=runs,runs@done\necho kept $(cat $STRAKE_FS/out/n1 $STRAKE_FS_DIR/runs@done/out/n2)\n").await("COMPLETED", "kept n1 n2")
	other.await("PENDING", "slurm_bb_data_in", "vision/runs")
	run(t, "scancel", other.id)
}

// accounting has one job use only its mount, and another only its scratch space.
func (s *site) accounting(t *testing.T) {
	s.dataset(t, "speech/clips@v1", 72) // more than the cache, whose hits do not count
	const loop = "until [ -e finish-$SLURM_JOB_ID ]; do dd bs=1M count=1 status=none %s; sleep 0.5; done\n"
	for _, j := range []job{
		s.submit(t, "bob", "#STRAKE bandwidth=1MiB class=inference dataset=clips@v1 prefetch=no\n"+
			fmt.Sprintf(loop, "if=$STRAKE_DATASET/big of=/dev/null iflag=direct skip=$(((i += 1) % 72))")),
		s.submit(t, "alice", "#STRAKE bandwidth=1MiB class=checkpoint scratch=64MiB\n"+fmt.Sprintf(loop, "if=/dev/urandom of=$STRAKE_SCRATCH/x conv=fsync")),
	} {
		await(t, "the cell has seen the I/O of job "+j.id, func() (string, bool) {
			list, _, err := s.cell.Reservations(t.Context(), "")
			return fmt.Sprint(list, err, j.output()), slices.ContainsFunc(list, func(r client.Reservation) bool {
				return strings.HasSuffix(r.Job, "/"+j.name()) && r.Bound
			})
		})
		defer j.finish()
	}
}

// large returns a directive of which only one fits.
func (s *site) large() string { return fmt.Sprintf("#STRAKE bandwidth=%d", s.capacity*2/3) }

func (s *site) secondJobWaits(t *testing.T) {
	first := s.submit(t, "alice", s.large()+pause)
	first.await("paused")
	second, third := s.submit(t, "bob", s.large()+pause), s.submit(t, "bob", s.large()+pause)
	second.await("PENDING BurstBufferStageIn strake: waiting", "is free")
	third.await("PENDING BurstBufferStageIn strake: waiting")
	second.holds()
	run(t, as("bob", "scancel", third.id)...)
	first.finish()
	second.await("RUNNING None\n", "paused") // without the comment
	second.holds("speech/" + second.name())
	second.finish()
	for _, j := range []job{first, second, third} {
		j.awaitFreed()
	}
}

func (s *site) malformed(t *testing.T) {
	for _, line := range []string{"#STRAKE bandwith=1GiB/s", "#STRAKE dataset=$(touch /run/test/out/ran)@v1", "#STRAKE class=';touch /run/test/out/ran;'"} {
		out, err := sbatch("alice", "#STRAKE scratch=1GiB\n"+line+"\ntrue\n")
		if err == nil {
			t.Errorf("%s: submitted as job %s", line, out)
		}
		wantText(t, out, "line 3", line)
	}
	if _, err := os.Stat(outDir + "/ran"); err == nil {
		t.Error("a directive reached a shell")
	}
}

func (s *site) tenants(t *testing.T) {
	s.dataset(t, "vision/cars@v1", 4)
	other := s.submit(t, "bob", "#STRAKE dataset=vision/cars@v1 dataset=voices@v1 bandwidth=1MiB\ncat $STRAKE_DATASETS/*/name\n")
	stranger := s.submit(t, "carol", "#STRAKE scratch=64MiB\ntrue\n")
	s.submit(t, "carol", "echo without directives: ${STRAKE_JOB-nothing}\n").await("COMPLETED", "without directives: nothing")
	stranger.await("PENDING", "belongs to no tenant")
	run(t, "scancel", stranger.id)
	other.await("PENDING", "slurm_bb_data_in", "vision/cars")
	other.holds()

	s.admin(t, "tag", "share", "vision/cars@v1", "speech")
	run(t, "scontrol", "release", other.id)
	other.await("COMPLETED", "content of vision/cars@v1", "content of speech/voices@v1")
	other.awaitFreed()
}

// archived uses a tag that another tenant shares, which the job's own tenant can't stage.
func (s *site) archived(t *testing.T) {
	const name, store = "vision/old@v1", "s3://" + s3test.Bucket + "/cold"
	keys := t.TempDir() + "/s3"
	check(t, os.WriteFile(keys, s3test.CredentialsFile(s3test.Start(t).Endpoint), 0o600))
	s.dataset(t, name, 4)
	s.admin(t, "tag", "share", name, "speech")
	s.admin(t, "archive", "create", name, store, "--evict", "--s3-credentials", keys)
	j := s.submit(t, "bob", "#STRAKE dataset="+name+"\ncat $STRAKE_DATASET/name\n")
	j.await("PENDING", "slurm_bb_data_in", "no policy")
	s.admin(t, "policy", "set", "vision/old", "--to", store, "--s3-credentials", keys)
	run(t, "scontrol", "release", j.id)
	j.await("COMPLETED", "content of "+name)
}

const everything = "#STRAKE bandwidth=1MiB/s dataset=faces@v1 scratch=64MiB\n"

func (s *site) scancel(t *testing.T) {
	j := s.submit(t, "alice", everything+`save() {
  echo stopping; trap '' TERM; until [ -e save-$SLURM_JOB_ID ]; do sleep 0.1; done
  dd if=$STRAKE_DATASET/big of=$STRAKE_SCRATCH/last conv=fsync bs=1M; echo saved; exit
}
set +e; trap save TERM`+pause)
	j.await("paused")
	run(t, as("alice", "scancel", j.id)...)
	j.await("COMPLETING", "stopping")
	await(t, "the teardown has begun", func() (string, bool) {
		out := run(t, "scontrol", "show", "job", j.id)
		return out, strings.Contains(out, "BurstBufferState=teardown")
	})
	check(t, os.WriteFile(outDir+"/save-"+j.id, nil, 0o644))
	j.await("CANCELLED", "4+", "saved")
	if strings.Contains(j.output(), "dd: ") {
		t.Errorf("the job lost its storage while it was stopping:\n%s", j.output())
	}
	j.awaitFreed()
}

// failedMount names a snapshot that is no dataset. TestSlurm checks that the node is not drained.
func (s *site) failedMount(t *testing.T) {
	s.admin(t, "volume", "create", "vision/disk", "--size", "1MiB")
	s.admin(t, "snapshot", "create", "vision/disk@v1")
	j := s.submit(t, "alice", "#STRAKE bandwidth=1MiB dataset=faces@v1,disk@v1\necho started\n")
	j.await("FAILED", "did not get its storage on n", "vision/disk@v1")
	if strings.Contains(j.output(), "started") {
		t.Error("the job ran without its dataset")
	}
	j.awaitFreed()
}

func (s *site) arraysAndSrun(t *testing.T) {
	s.submit(t, "alice", everything+"touch $STRAKE_SCRATCH/x; echo $SLURM_JOB_ID $STRAKE_JOB >>array\n", "--array=1-2")
	out := run(t, as("bob", "srun", "--bb=#STRAKE dataset=voices@v1 prefetch=no", "sh", "-c", "cat $STRAKE_DATASET/name")...)
	wantText(t, out, "content of speech/voices@v1")
	await(t, "both tasks have run", func() (string, bool) {
		out, _ = try("cat", "array")
		return out, strings.Count(out, "slurm.lab.") == 2
	})
	for line := range strings.Lines(out) {
		task := job{s, t, strings.Fields(line)[0]}
		wantText(t, line, task.name())
		task.awaitFreed()
	}
}

func (s *site) nodeFailure(t *testing.T) {
	j := s.submit(t, "alice", everything+"echo run ${SLURM_RESTART_COUNT-0} finds $(ls $STRAKE_SCRATCH | wc -l) files; touch $STRAKE_SCRATCH/x; sync -f $STRAKE_SCRATCH"+pause, "--nodelist=n2")
	j.await("paused")
	j.holds("vision/"+j.name(), "vision/"+j.name()+".n2")
	s.killNode(t, "n2")
	run(t, "scontrol", "update", "NodeName=n2", "State=DOWN", "Reason=dead") // as after SlurmdTimeout
	j.await("PENDING")
	j.awaitFreed()

	// Not on n2 again: without its usual delay, Slurm's request to end the first run can hit the second.
	run(t, "scontrol", "update", "JobId="+j.id, "ReqNodeList=n1")
	j.startNow()
	j.await("run 1 finds 0 files", "paused")
	j.finish()
	j.awaitFreed()
	check(t, s.nodes["n2"].Restart())
	run(t, "scontrol", "update", "NodeName=n2", "State=RESUME")
}

// startNow skips the minutes for which Slurm defers a job that it has requeued.
func (j job) startNow() { run(j.t, "scontrol", "update", "JobId="+j.id, "StartTime=now") }

// slowController stops slurmctld's threads for 100 ms after each write, as a busy machine can.
// One of those writes starts a hook, which must not end before the thread waits for it.
func (s *site) slowController(t *testing.T) {
	pid := fmt.Sprint(s.controller.Pid())
	tracer := s.spawn(t, "strace", "strace", "--follow-forks", "--output=/dev/null", "--trace=write", "--inject=write:delay_exit=100ms", "--attach", pid)
	await(t, "strace has attached", func() (string, bool) {
		log := tracer.Tail(100)
		return log, strings.Contains(log, "attached")
	})
	s.submit(t, "bob", "#STRAKE dataset=voices@v1 prefetch=no\ntrue\n").await("COMPLETED")
}

func (s *site) controllerRestart(t *testing.T) {
	first := s.submit(t, "alice", s.large()+" scratch=64MiB"+pause+"touch $STRAKE_SCRATCH/x; sync $STRAKE_SCRATCH/x", "--nodelist=n1")
	first.await("paused")
	second := s.submit(t, "bob", s.large()+"\ntrue\n")
	second.await("PENDING", "is free")
	check(t, s.controller.Stop()) // only this is sure to save the jobs
	check(t, s.controller.Restart())
	first.await("RUNNING")
	check(t, s.controller.Kill())

	// What a job has left that Slurm does not remember.
	lost := job{s, t, "9999"}
	s.admin(t, "reserve", "create", "vision/"+lost.name(), "--tenant", "vision", "--bandwidth", "1MiB")
	s.admin(t, "volume", "create", "vision/"+lost.name()+".n1", "--size", "1GiB")
	check(t, s.controller.Restart())
	lost.awaitFreed()
	first.holds("vision/"+first.name(), "vision/"+first.name()+".n1")
	first.finish()
	second.startNow()
	second.await("COMPLETED")
	first.awaitFreed()
	second.awaitFreed()
}

// cellDown stops the cell's processes, so that calls to them hang.
func (s *site) cellDown(t *testing.T) {
	ending := s.submit(t, "alice", everything+"cp $STRAKE_DATASET/big $STRAKE_SCRATCH"+pause)
	ending.await("paused")
	for _, p := range s.cluster.Servers() {
		check(t, p.Pause())
	}
	j := s.submit(t, "alice", everything+"cat $STRAKE_DATASET/name\n")
	s.submit(t, "bob", "true\n").await("COMPLETED")
	check(t, os.WriteFile(outDir+"/finish-"+ending.id, nil, 0o644))
	s.awaitIdle(t) // the epilog does not wait for the cell
	j.await("PENDING BurstBufferStageIn strake: waiting")
	for _, p := range s.cluster.Servers() {
		check(t, p.Resume())
	}
	j.await("COMPLETED", "content of vision/faces@v1")
	j.awaitFreed()
	ending.awaitFreed()
}

// BenchmarkSynchronousHooks reports the times that slurmctld itself logs for the hooks that it
// waits for, first with a working cell and then with one that does not answer.
func BenchmarkSynchronousHooks(b *testing.B) {
	s := newSite(b)
	run(b, "scontrol", "setdebugflags", "+BurstBuffer")
	run(b, "scontrol", "setdebug", "verbose")
	s.submit(b, "alice", "#STRAKE bandwidth=1MiB\ntrue\n").await("COMPLETED")
	s.reportHooks(b, "", 0, "paths")
	for _, state := range []string{"up", "down"} {
		if state == "down" {
			for _, p := range s.cluster.Servers() {
				check(b, p.Pause())
				defer p.Resume()
			}
		}
		from := len(run(b, "cat", s.controller.Log()))
		for range 100 {
			s.submit(b, "alice", everything+"true\n", "--hold")
		}
		s.reportHooks(b, "-cell-"+state, from, "job_process", "pools")
	}
}

func (s *site) reportHooks(b *testing.B, suffix string, from int, hooks ...string) {
	for _, hook := range hooks {
		var times []time.Duration
		await(b, "slurmctld has run "+hook, func() (string, bool) {
			for _, m := range regexp.MustCompile("slurm_bb_"+hook+` ran for usec=(\d+)`).FindAllStringSubmatch(run(b, "cat", s.controller.Log())[from:], -1) {
				d, err := time.ParseDuration(m[1] + "us")
				check(b, err)
				times = append(times, d)
			}
			return "", len(times) > 0
		})
		slices.Sort(times)
		b.ReportMetric(times[len(times)/2].Seconds()*1000, hook+suffix+"-median-ms")
		b.ReportMetric(times[len(times)-1].Seconds()*1000, hook+suffix+"-max-ms")
	}
}
