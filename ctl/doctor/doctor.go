package doctor

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"strake/ctl/hostio"
	"strake/internal/network/rdma"
)

// checkTimeout bounds each check. A disk that hangs blocks even stat.
const checkTimeout = 10 * time.Second

// Role is a purpose of a machine.
type Role string

// The roles. A gateway exports volumes over NVMe over Fabrics.
const (
	Meta    Role = "meta"
	Chunk   Role = "chunk"
	Node    Role = "node"
	Gateway Role = "gateway"
)

// Service is a daemon that runs on the machine, or is meant to.
type Service struct {
	Role     Role
	PID      int      // 0 means it is not running
	Dirs     []string // its devices, its Raft directory, or its cache and burst buffer
	Listen   []string // HOST:PORT, without Metrics
	Metrics  string   // HOST:PORT, or empty
	Socket   string   // the agent's
	Engine   string   // --io-engine
	Insecure bool
}

// Status is the outcome of a check.
type Status string

// The outcomes. A Problem keeps a daemon from working or endangers data; a Warning costs
// performance or will become a problem.
const (
	OK        Status = "ok"
	Warning   Status = "warning"
	Problem   Status = "problem"
	Unchecked Status = "unchecked"
)

// Finding is one result of a check. Unless it is OK, it has a remedy.
type Finding struct {
	Check   string `json:"check"`
	Status  Status `json:"status"`
	Message string `json:"message"`
	Remedy  string `json:"remedy,omitempty"`
}

// Exam describes a machine to check, and the services that are meant to run on it.
type Exam struct {
	Machine
	Version     string // this program's version
	Services    []Service
	Credentials []string // directories that may hold credentials, directly or in a subdirectory for each role
	Cell        Cell
	RDMA        *rdma.Host // this program's RDMA host
	WantsRDMA   bool       // RDMA is not turned off
}

// check adds findings under a name.
type check struct {
	name string
	run  func(context.Context, *findings)
}

// Run runs all checks that apply to the services, and returns their findings in a fixed order.
func (e *Exam) Run(ctx context.Context) []Finding {
	var checks []check
	for _, s := range e.Services {
		for _, dir := range s.Dirs {
			checks = append(checks, check{"file-system", func(_ context.Context, f *findings) { e.checkDirectory(f, s, dir) }})
		}
	}
	return runAll(ctx, append(checks,
		check{"file-system", e.checkSharing}, check{"write-cache", e.checkWriteCaches}, check{"limits", e.checkLimits},
		check{"io-uring", e.checkEngine}, check{"modules", e.checkModules}, check{"mounts", e.checkMounts}, check{"mtu", e.checkMTU}, check{"ports", e.checkPorts},
		check{"rdma", e.checkRDMA}, check{"rdma", e.checkTransport}, check{"pfc", e.checkPFC}, check{"ecn", e.checkECN}, check{"gpudirect", e.checkGPUDirect},
		check{"certificates", e.checkCertificates}, check{"cell", e.checkCell}, check{"agent", e.checkAgent},
		check{"clock", e.checkClock}, check{"versions", e.checkVersions}, check{"versions", e.checkKernelVersion}, check{"versions", e.checkQEMU}))
}

func runAll(ctx context.Context, checks []check) []Finding {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	results := make([][]Finding, len(checks))
	var all sync.WaitGroup
	for i, c := range checks {
		all.Go(func() {
			f, err := hostio.Await(ctx, func() (*findings, error) {
				f := &findings{check: c.name}
				c.run(ctx, f)
				return f, nil
			})
			if err != nil {
				f = &findings{check: c.name}
				f.add(Unchecked, "the check did not finish within %v", checkTimeout).fix("look for a disk or a mount that hangs: dmesg")
			}
			results[i] = f.list
		})
	}
	all.Wait()
	return slices.Concat(results...)
}

// with returns the services that have one of the roles.
func (e *Exam) with(roles ...Role) []Service {
	return slices.DeleteFunc(slices.Clone(e.Services), func(s Service) bool { return !slices.Contains(roles, s.Role) })
}

func (e *Exam) has(roles ...Role) bool { return len(e.with(roles...)) > 0 }

// String names the service in a message.
func (s Service) String() string {
	name := map[Role]string{Meta: "the metadata server", Chunk: "the chunk server", Node: "the agent", Gateway: "the gateway"}[s.Role]
	if s.PID != 0 {
		return fmt.Sprintf("%s (pid %d)", name, s.PID)
	}
	return name
}

// Unit returns the name of the role's systemd unit, or "" if it has none.
func (r Role) Unit() string {
	return map[Role]string{Meta: "strake-meta", Chunk: "strake-chunkd", Node: "strake-agent"}[r]
}

// findings collects the findings of one check.
type findings struct {
	check string
	list  []Finding
}

func (f *findings) add(status Status, format string, args ...any) *findings {
	f.list = append(f.list, Finding{Check: f.check, Status: status, Message: fmt.Sprintf(format, args...)})
	return f
}

// fix sets the remedy of the last finding.
func (f *findings) fix(format string, args ...any) {
	f.list[len(f.list)-1].Remedy = fmt.Sprintf(format, args...)
}
