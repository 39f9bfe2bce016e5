package agent

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"slices"
	"strings"

	"strake/internal/errs"
	wire "strake/proto/agent"
	"strake/proto/agent/agentclient"
	"strake/proto/rpc"
)

// maxClasses bounds the class numbers of one connection.
const maxClasses = 256

// handler runs a method with its encoded parameters.
type handler func(ctx context.Context, c *session, params []byte) (any, error)

// methods are handlers by the name in a call.
type methods map[string]handler

// none stands for absent parameters or an empty result.
type none struct{}

// method makes a handler of a function with typed parameters.
func method[P, R any](f func(context.Context, *session, P) (R, error)) handler {
	return func(ctx context.Context, c *session, params []byte) (any, error) {
		var p P
		if err := wire.DecodeJSON(params, &p); err != nil {
			return nil, err
		}
		return f(ctx, c, p)
	}
}

func allMethods() methods {
	all := methods{
		"class":   method(classNumber),
		"login":   method(login),
		"open":    method(openHandle),
		"close":   method(closeHandle),
		"stat":    method(statHandle),
		"stall":   method(reportStall),
		"waiting": method(explainWait),
	}
	for _, more := range []methods{
		volumeMethods(),
		snapshotMethods(),
		datasetMethods(),
		sampleMethods(),
		contentMethods(),
		cacheMethods(),
		checkpointMethods(),
		fileMethods(),
		fileCacheMethods(),
	} {
		maps.Copy(all, more)
	}
	return all
}

func (c *session) call(ctx context.Context, r *request) error {
	var call wire.Call
	if err := wire.DecodeJSON(r.body, &call); err != nil {
		return err
	}
	run := c.server.methods[call.Method]
	if run == nil {
		return errs.New(errs.InvalidArgument, "", "unknown method %.64q", call.Method).WithHint("check that the library is not newer than the agent")
	}
	ctx, notices := rpc.CollectNotices(ctx)
	result, err := run(ctx, c, call.Params)
	if err != nil {
		return err
	}
	return r.setResult(withNotices(result, notices.Texts()))
}

// withNotices adds the metadata leader's notices to a result, such as that the call has created a tenant.
func withNotices(result any, notices []string) any {
	if len(notices) == 0 {
		return result
	}
	var fields map[string]json.RawMessage
	encoded, err := json.Marshal(result)
	if err != nil || json.Unmarshal(encoded, &fields) != nil || fields == nil {
		return result
	}
	fields["notices"], _ = json.Marshal(notices) // strings always encode
	return fields
}

func (r *request) setResult(result any) (err error) {
	if r.result, err = json.Marshal(result); err == nil && len(r.result) > wire.MaxReplyBody {
		return errs.New(errs.TooLarge, "", "the result has %d bytes; the limit is %d", len(r.result), wire.MaxReplyBody).WithHint("ask for fewer entries")
	}
	return err
}

// hello runs the first request of a connection. It ignores unknown parameters, so that a
// newer library learns about the version first.
func (c *session) hello(ctx context.Context, r *request) error {
	var call struct {
		Method string
		Params wire.Hello
	}
	if r.Op != wire.OpCall || json.Unmarshal(r.body, &call) != nil || call.Method != "hello" {
		return errs.New(errs.InvalidArgument, "", "the first request must be a call of hello")
	}
	ctx, cancel := context.WithTimeout(ctx, agentclient.HelloTimeout)
	defer cancel()
	p, cfg := call.Params, &c.server.cfg
	if p.Version != wire.Version {
		return errs.New(errs.Version, "", "the library speaks protocol version %d, and the agent (strake %s) version %d", p.Version, cfg.Release, wire.Version).
			WithHint("install the library and the agent from the same release")
	}
	if p.Cell != "" && !sameCell(ctx, cfg.Client.Addresses, p.Cell) {
		return errs.New(errs.WrongCell, "", "this agent serves the cell at %s, not %.200s", cfg.Client.Addresses, p.Cell).
			WithHint("unset STRAKE_AGENT to get an agent for that cell")
	}
	p.Job, p.Class = strings.TrimSpace(p.Job), strings.TrimSpace(p.Class)
	var err error
	if c.cell, err = c.server.cellOf(ctx, c.tenant); err != nil {
		return err
	}
	c.cell = c.cell.ForJob(p.Job, "")
	c.class, c.job = p.Class, c.server.jobs.join(p.Job)
	c.noteMount(p)
	return r.setResult(wire.Welcome{Version: wire.Version, Release: cfg.Release, Cell: cfg.Client.Addresses, CellID: c.cell.ID(),
		PID: os.Getpid(), Cache: c.server.cache.enabled(), Private: cfg.IdleTimeout > 0,
		Optional: cfg.CacheDir == "" && !c.server.metered.Load(), TakesUmask: true})
}

type nameParams struct {
	Name string `json:"name"`
}

func classNumber(ctx context.Context, c *session, p nameParams) (map[string]int, error) {
	if !slices.Contains(wire.Classes(), p.Name) {
		if _, err := c.cell.Class(ctx, p.Name); err != nil {
			return nil, err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Contains(c.classes, p.Name) {
		if len(c.classes) == maxClasses {
			return nil, errs.New(errs.Overloaded, "", "a connection may use at most %d classes", maxClasses)
		}
		c.classes = append(c.classes, p.Name)
	}
	return map[string]int{"class": slices.Index(c.classes, p.Name)}, nil
}

func isSnapshot(name string) bool { return strings.Contains(name, "@") }
