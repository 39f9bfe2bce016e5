package slurm

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/e2e/testcell"
	"strake/internal/skiptest"
	"strake/node/export/attach"
)

const (
	outDir = "/run/test/out" // the jobs' working directory
	caDir  = "/run/test/ca"
)

// slurmConf schedules every second, has timeouts for a slow machine, and uses no cgroups.
const slurmConf = `ClusterName=lab
SlurmctldHost=head(127.0.0.1)
SlurmUser=slurm
StateSaveLocation=/run/test/slurm
SlurmctldPidFile=/run/test/slurm/pid
SlurmdSpoolDir=/run/test/spool-%n
SlurmdPidFile=/run/test/%n.pid
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
MpiDefault=none
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SlurmdParameters=config_overrides
SchedulerParameters=sched_interval=1,batch_sched_delay=0,bf_interval=1
ReturnToService=2
KillWait=300
MessageTimeout=100
BatchStartTimeout=300
NodeName=n1 NodeHostname=head NodeAddr=127.0.0.1 Port=7001 CPUs=16
NodeName=n2 NodeHostname=head NodeAddr=127.0.0.1 Port=7002 CPUs=16
PartitionName=all Nodes=n1,n2 Default=YES
Include /etc/slurm/strake.conf
JobSubmitPlugins=lua
`

// accounts sets up alice of tenant vision, bob of tenant speech, and carol of none.
const accounts = `set -e
groupadd -g 61000 asr
for user in alice bob carol; do useradd --no-log-init --no-create-home --user-group $user; done
usermod -aG asr bob
install -d -o slurm /run/test/slurm
mungekey --create --force
munged --force --log-file /run/test/munge.log --seed-file /run/test/munge.seed`

// bootNode gives a node its own /run/strake and agent. When it is killed, all of its processes die.
const bootNode = `set -e
for dir in /run/strake /run/strake-agent /dev/strake /run/test/spool-$0; do mkdir -p $dir; mount -t tmpfs -o mode=755 node $dir; done
strake agent serve --cache-dir /run/test/cache-$0 --cache-size 64MiB &
until [ -S /run/strake-agent/agent.sock ]; do sleep 0.05; done
slurmd -D -N $0
exit`

// site is a cell and a Slurm cluster.
type site struct {
	cluster    *localcell.Cluster
	cell       *client.Cell // an administrator's
	capacity   int64        // that can be reserved, in bytes per second
	controller *localcell.Process
	nodes      map[string]*localcell.Process
}

func newSite(t testing.TB) *site {
	if *strake == "" {
		skiptest.RunBy(t, "test-slurm")
	}
	s := &site{nodes: map[string]*localcell.Process{}}
	s.startCell(t)
	run(t, "sh", "-c", accounts)
	check(t, os.WriteFile("/etc/slurm/slurm.conf", []byte(slurmConf), 0o644))
	check(t, os.WriteFile("/etc/strake/strake.toml", fmt.Appendf(nil, "cell = %q\n[agent]\nmap-user = ['alice=vision']\nmap-group = ['asr=speech']\n", s.cluster.Cell), 0o644))
	run(t, "strake", "ca", "issue", "--ca", caDir, "--role", "node", "--name", "gpu", "--tenant", "speech,vision", "--out", "/etc/strake/credentials/node")
	run(t, "strake", "ca", "issue", "--ca", caDir, "--role", "node", "--name", "slurm", "--tenant", "_all", "--out", "/etc/slurm/strake-credentials")
	run(t, "chown", "-R", "slurm:", "/etc/slurm/strake-credentials")
	s.controller = s.spawn(t, "slurmctld", append([]string{"env", "STRAKE_CREDENTIALS=/etc/slurm/strake-credentials"}, as("slurm", "slurmctld", "-D")...)...)
	for _, name := range []string{"n1", "n2"} {
		s.nodes[name] = s.spawn(t, name, "unshare", "--mount", "--pid", "--mount-proc", "--kill-child", "sh", "-c", bootNode, name)
		t.Cleanup(func() { s.killNode(t, name) })
	}
	s.awaitIdle(t)
	return s
}

// startCell restarts the servers with credentials, because package localcell starts them without.
func (s *site) startCell(t testing.TB) {
	s.cluster = testcell.New(t, localcell.Options{Binary: *strake, Chunkds: 3, ChunkdArgs: []string{"--emulate-device", "read=60MiB,write=60MiB,iops=4000"}})
	run(t, "strake", "ca", "init", "--credentials", caDir)
	for _, p := range s.cluster.Servers() {
		check(t, p.Stop())
	}
	check(t, s.cluster.Metas[0].Restart("--credentials", caDir))
	for _, p := range s.cluster.Chunkds {
		check(t, p.Restart("--credentials", caDir, "--calibrate=true"))
	}
	await(t, "the cell answers", func() (_ string, ok bool) {
		var err error
		s.cell, err = client.Dial(t.Context(), client.Config{Addresses: s.cluster.Cell, CredentialsDir: caDir})
		return fmt.Sprint(err), err == nil
	})
	t.Cleanup(s.cell.Abandon)
	for _, tenant := range []string{"vision", "speech"} {
		_, err := s.cell.CreateTenant(t.Context(), tenant, client.TenantChange{})
		check(t, err)
	}
	estimated := func(d client.DeviceCapacity) bool { return d.How != "calibrated" } // such a figure changes with the load
	await(t, "the devices are measured", func() (string, bool) {
		_, c, err := s.cell.Reservations(t.Context(), "")
		s.capacity = c.Total.Bytes
		return fmt.Sprint(c, err), len(c.Devices) == len(s.cluster.Chunkds) && c.Unmeasured == 0 && !slices.ContainsFunc(c.Devices, estimated)
	})
}

func (s *site) spawn(t testing.TB, name string, args ...string) *localcell.Process {
	p, err := s.cluster.Spawn(name, localcell.Program{Binary: args[0], Args: args[1:]})
	check(t, err)
	t.Cleanup(func() { p.Kill() })
	return p
}

// killNode ends all of a node's processes. It also removes its devices, which a power cut would.
func (s *site) killNode(t testing.TB, name string) {
	if !s.nodes[name].Running() {
		return
	}
	// The last user of a mount namespace unmounts it. A dying daemon would wait for its own device.
	mounts, err := os.Open(fmt.Sprintf("/proc/%d/ns/mnt", s.nodes[name].Pid()))
	check(t, err)
	t.Cleanup(func() { mounts.Close() })
	var devices []attach.Attachment
	check(t, json.Unmarshal([]byte(run(t, s.on(name, "strake", "attach", "ls", "-o", "json")...)), &devices))
	defer s.nodes[name].Kill()
	for _, d := range devices {
		if d.Driver == "loop" { // it stays until its last user is gone
			run(t, "losetup", "--detach", d.Device)
		} else {
			run(t, s.on(name, "strake", "detach", "--force", d.Name)...)
		}
	}
}

// awaitIdle also finds nodes that a prolog or an epilog has drained.
func (s *site) awaitIdle(t testing.TB) {
	t.Helper()
	await(t, "both nodes are idle", func() (string, bool) {
		out, _ := try("sinfo", "--noheader", "--Node", "--format=%N %T %E")
		return out, strings.Count(out, "idle none")+strings.Count(out, "planned none") == 2 // planned: idle, with a job in line
	})
}

func (s *site) admin(t testing.TB, args ...string) string {
	t.Helper()
	return run(t, append([]string{"strake", "--credentials", caDir}, args...)...)
}

// on returns the command line that runs a program in a node's namespaces.
func (s *site) on(node string, args ...string) []string {
	pid := strconv.Itoa(s.nodes[node].Pid())
	return append([]string{"nsenter", "--target", pid, "--mount", "--pid=/proc/" + pid + "/ns/pid_for_children", "--"}, args...)
}

// dataset imports a dataset whose file "name" holds its name, and that only its owner may read.
func (s *site) dataset(t testing.TB, name string, mib int) {
	dir := t.TempDir()
	check(t, os.WriteFile(dir+"/name", []byte("content of "+name+"\n"), 0o600))
	run(t, "dd", "if=/dev/urandom", "of="+dir+"/big", "bs=1M", fmt.Sprint("count=", mib))
	s.admin(t, "dataset", "import", name, dir)
}

// job is a batch job.
type job struct {
	*site
	t  testing.TB
	id string
}

// pause is the end of a script that runs until the test calls finish.
const pause = "\necho paused; until [ -e finish-$SLURM_JOB_ID ]; do sleep 0.1; done\n"

func sbatch(user, script string, options ...string) (string, error) {
	args := as(user, append([]string{"sbatch", "--parsable", "--output=%j.out"}, options...)...)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Stdin = outDir, strings.NewReader("#!/bin/sh -e\n"+script)
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (s *site) submit(t testing.TB, user, script string, options ...string) job {
	t.Helper()
	id, err := sbatch(user, script, options...)
	if err != nil {
		t.Fatalf("sbatch: %v: %s", err, id)
	}
	return job{s, t, id}
}

func (j job) name() string { return "slurm.lab." + j.id }

func (j job) output() string {
	text, _ := os.ReadFile(filepath.Join(outDir, j.id+".out")) // it may not have started
	return string(text)
}

// await waits until squeue and the job's output together show all parts.
func (j job) await(parts ...string) {
	j.t.Helper()
	await(j.t, fmt.Sprintf("job %s shows %q", j.id, parts), func() (string, bool) {
		state, _ := try("squeue", "--noheader", "--states=all", "--jobs", j.id, "--Format=State:0 ,Reason:0 ,Admin_Comment:0")
		state += "\n" + j.output()
		return state, !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(state, part) })
	})
}

func (j job) finish() {
	j.t.Helper()
	check(j.t, os.WriteFile(filepath.Join(outDir, "finish-"+j.id), nil, 0o644))
	j.await("COMPLETED")
}

// ownerSuffix ends the name of a scratch volume. It depends on the controller's port.
var ownerSuffix = regexp.MustCompile(`\.[0-9a-f]{6}$`)

// holdings lists the job's reservation, and its volumes without ownerSuffix.
func (j job) holdings() (names []string) {
	reservations, _, err := j.cell.Reservations(j.t.Context(), "")
	check(j.t, err)
	for _, r := range reservations {
		names = append(names, r.Job)
	}
	volumes, err := j.cell.Volumes(j.t.Context(), "", false)
	check(j.t, err)
	for _, v := range volumes {
		names = append(names, ownerSuffix.ReplaceAllString(v.Name, ""))
	}
	return slices.DeleteFunc(names, func(name string) bool { return !strings.Contains(name+".", "/"+j.name()+".") })
}

func (j job) holds(want ...string) {
	j.t.Helper()
	if got := j.holdings(); !slices.Equal(got, want) {
		j.t.Fatalf("job %s holds %q, want %q", j.id, got, want)
	}
}

// awaitFreed waits until nothing of the job is left in the cell or on the nodes that run.
func (j job) awaitFreed() {
	j.t.Helper()
	const leftovers = `ls -d /run/strake/jobs/$0 /dev/strake/*/slurm.lab.$0.* 2>/dev/null; grep /jobs/$0/ /proc/1/mounts; true`
	await(j.t, "job "+j.id+" holds nothing", func() (string, bool) {
		left := strings.Join(j.holdings(), " ")
		for name, p := range j.nodes {
			if p.Running() {
				left += run(j.t, j.on(name, "sh", "-c", leftovers, j.id)...)
			}
		}
		return left, left == ""
	})
}
