package doctor

import (
	"cmp"
	"context"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/proto/agent/agentclient"
)

const (
	// noticeableSkew confuses logs and events. fatalSkew is close to where new certificates are refused.
	noticeableSkew = 2 * time.Second
	fatalSkew      = backdate / 2
	// maxListed is the number of servers that a check names one by one.
	maxListed = 5

	needCell = "run strake doctor again with a cell that answers: --cell HOST:PORT"
	syncTime = "run chrony or systemd-timesyncd on every machine, with the same servers"
)

// checkCell reports which servers this machine can reach.
func (e *Exam) checkCell(_ context.Context, f *findings) {
	c := e.Cell
	switch {
	case c.Skipped != nil:
		f.add(Unchecked, "the cell was not asked: %v", c.Skipped).fix(needCell)
		return
	case !c.Answers() && !c.Chosen:
		f.add(Unchecked, "no cell is configured, and none answers at %s", c.Address).fix(needCell)
		return
	}
	for _, m := range c.Members {
		switch kind := errs.KindOf(m.Err); kind {
		case errs.OK:
			f.add(OK, "the metadata server %s answers", m.Address)
		case errs.Unavailable, errs.Deadline:
			f.add(Warning, "the metadata server %s does not answer: %v", m.Address, m.Err).fix("start it, and check the firewall and the route to it")
		default:
			f.add(Problem, "the metadata server %s: %v", m.Address, m.Err).fix("%s", cmp.Or(errs.HintOf(m.Err), "check --cell and --credentials"))
		}
	}
	switch {
	case !c.Answers():
		return
	case c.Leader != nil:
		f.add(Problem, "no leader reports the cell's status: %v", c.Leader).fix("strake status")
	case len(c.Trouble) > 0:
		first, _, _ := strings.Cut(c.Trouble[0], "\n")
		f.add(Warning, "the cell is not healthy: %s", first).fix("strake status")
	}
	if slo := qos.DefaultObjective(); c.Unprotected {
		f.add(Warning, "no latency objective is enforced, so training and checkpoints can slow inference down").
			fix("strake class set inference --slo %v --slo-size %dKiB --enforce", slo.P99, slo.Bytes>>10)
	}
	checkServers(f, c)
}

func checkServers(f *findings, c Cell) {
	if c.ServersErr != nil {
		f.add(Unchecked, "the chunk servers' ports and versions: %v", c.ServersErr).fix("run strake doctor with an administrator's credentials while the cell has a leader")
		return
	}
	var reached, failed int
	for _, s := range c.Servers {
		switch {
		case s.Err == nil:
			reached++
		case s.Dialed:
			failed++
			if failed <= maxListed {
				f.add(Problem, "a chunk server is up, but out of this machine's reach: %v", s.Err).fix("open its data and control ports in the firewall, and check the address that it advertises")
			}
		}
	}
	if failed > maxListed {
		f.add(Problem, "%d more chunk servers are out of reach", failed-maxListed).fix("check this machine's firewall and routes")
	}
	if left := len(c.Servers) - reached - failed; left > 0 {
		f.add(Unchecked, "there was no time to dial %d chunk servers", left).fix("fix those above, and run strake doctor again")
	}
	if reached > 0 {
		f.add(OK, "reached the data and control ports of %s", layout.CountText(reached, "chunk server", "chunk servers"))
	}
}

// checkAgent connects to the node's agent as this user.
func (e *Exam) checkAgent(ctx context.Context, f *findings) {
	for _, s := range e.with(Node) {
		if _, err := os.Stat(s.Socket); err != nil && s.PID != 0 {
			f.add(Unchecked, "%v has no socket at %s", s, s.Socket).fix("if it is still starting, its log says what it waits for; otherwise set STRAKE_AGENT to its socket")
			continue
		} else if err != nil {
			f.add(Warning, "no agent is at %s, so programs start private ones without a node cache", s.Socket).fix("systemctl enable --now strake-agent")
			continue
		}
		conn, err := agentclient.Dial(ctx, agentclient.Options{Socket: s.Socket, Cell: e.Cell.Address, AnyCell: !e.Cell.Chosen, Job: "strake-cli"})
		if err != nil {
			f.add(Problem, "%v", err).fix("%s", cmp.Or(errs.HintOf(err), "see the agent's log: journalctl -u strake-agent"))
			continue
		}
		_ = conn.Close()
		if conn.Agent.Release != e.Version {
			f.add(Warning, "the agent is strake %s, and this program is %s", conn.Agent.Release, e.Version).fix("install one release, then: systemctl restart strake-agent")
		} else {
			f.add(OK, "the agent at %s accepts this user", s.Socket)
		}
	}
}

// checkClock compares this machine's clock with those of the metadata servers.
func (e *Exam) checkClock(_ context.Context, f *findings) {
	switch synced, err := e.ClockSynced(); {
	case err != nil:
		f.add(Unchecked, "whether the clock is synchronized: %v", err).fix("timedatectl")
	case synced:
		f.add(OK, "the clock is synchronized")
	default:
		f.add(Warning, "the kernel says that nothing synchronizes the clock").fix(syncTime)
	}
	if !e.Cell.Answers() {
		f.add(Unchecked, "the skew against the cell").fix(needCell)
	}
	for _, m := range e.Cell.Members {
		side, skew := "behind", m.Offset.Abs().Round(time.Millisecond)
		if m.Offset < 0 {
			side = "ahead of"
		}
		switch certain := skew - m.Margin; {
		case m.Err != nil:
		case m.Margin == 0:
			f.add(Unchecked, "the metadata server %s does not report its time", m.Address).fix("upgrade it, or compare `date` on both machines")
		case certain >= fatalSkew:
			f.add(Problem, "the clock is %v %s that of %s; from 2h, new certificates are refused", skew, side, m.Address).fix(syncTime)
		case certain >= noticeableSkew:
			f.add(Warning, "the clock is %v %s that of %s; data is safe, but logs and events will not line up", skew, side, m.Address).fix(syncTime)
		default:
			f.add(OK, "the clock is within %v of that of %s", (skew + m.Margin).Round(time.Millisecond), m.Address)
		}
	}
}

// checkVersions compares this program with the daemons here and the cell's servers.
func (e *Exam) checkVersions(_ context.Context, f *findings) {
	f.add(OK, "this is strake %s on Linux %s, %s", e.Version, cmp.Or(e.read("/proc/sys/kernel/osrelease"), "of unknown version"), e.Arch)
	for _, s := range e.Services {
		if s.PID == 0 {
			continue
		}
		switch binary, err := os.Readlink(e.Root + "/proc/" + strconv.Itoa(s.PID) + "/exe"); {
		case err != nil:
			f.add(Unchecked, "whether %v runs the installed binary", s).fix(asRoot)
		case strings.HasSuffix(binary, " (deleted)"):
			f.add(Warning, "%v runs a binary that has since been replaced", s).fix("restart it; see \"Upgrade\" in docs/guides/upgrade.md")
		}
	}
	if !e.Cell.Answers() {
		f.add(Unchecked, "the versions of the cell's servers").fix(needCell)
		return
	}
	byVersion := map[string][]string{}
	for _, m := range e.Cell.Members {
		if m.Err == nil {
			byVersion[m.Version] = append(byVersion[m.Version], m.Address)
		}
	}
	for _, s := range e.Cell.Servers {
		byVersion[s.Version] = append(byVersion[s.Version], s.Address)
	}
	for _, version := range slices.Sorted(maps.Keys(byVersion)) {
		list := byVersion[version]
		count := layout.CountText(len(list), "server runs", "servers run")
		if version == e.Version {
			f.add(OK, "%s the same version", count)
		} else {
			f.add(Warning, "%s strake %s, such as %s", count, cmp.Or(version, "of unknown version"), list[0]).
				fix("finish the upgrade: metadata servers, then chunk servers, then clients")
		}
	}
}
