package tidy

import (
	"go/ast"
	"slices"
	"strings"
)

// mayImport is who may import whom, within this module. The longest entry that
// holds a folder counts for it; "x/" on the right stands for x and all below it.
// Arrows point down only (CONTRIBUTING.md).
var mayImport = map[string][]string{
	// The ground: what more than one role needs.
	"internal/layout":         {"internal/errs"},
	"internal/plantedbug":     {},
	"internal/bufpool":        {},
	"internal/cpuyield":       {},
	"internal/errs":           {},
	"internal/erasure":        {"internal/errs", "internal/layout"},
	"internal/vfs":            {"internal/errs", "internal/layout", "internal/vfs/uring", "internal/vfs/"},
	"internal/identity":       {"internal/errs", "internal/layout", "internal/identity/", "internal/textfile"},
	"internal/network":        {"internal/errs", "internal/identity", "internal/layout", "internal/network/"},
	"internal/discovery":      {"internal/errs", "internal/network", "internal/layout", "internal/task"},
	"internal/tidy":           {},
	"internal/qos":            {"internal/errs", "internal/layout"},
	"proto/blocksum":          {"internal/errs", "internal/layout", "proto/stripe"},
	"proto/blocksum/mismatch": {"proto/blocksum", "internal/errs", "internal/layout", "proto/blocksum/mismatch", "proto/frame", "proto/transport"},
	"internal/poison":         {},
	"internal/telemetry":      {"internal/errs", "proto/blocksum/mismatch", "internal/identity", "internal/network/"},
	"internal":                {"internal/"},
	// The probes of the network, which both kinds of server run.
	"proto/linkprobe": {"internal/", "proto/frame", "proto/pb", "proto/rpc"},
	// The additions to the agent's protocol, which extend its released types.
	"proto/agent": {"internal/", "proto/agent"},
	// The contract.
	"proto/stripe":       {"internal/errs", "internal/layout"},
	"proto/stripe/build": {"proto/blocksum", "internal/errs", "internal/layout", "internal/erasure", "internal/bufpool", "internal/cpuyield", "proto/stripe"},
	"proto/transport":    {"proto/transport", "internal/errs", "internal/identity", "internal/layout", "internal/network/", "internal/cpuyield", "proto/frame", "proto/tlsconn", "proto/transport/"},
	"proto/tlsconn":      {"internal/network"},
	"proto/token":        {"internal/errs", "internal/identity", "internal/layout", "proto/frame", "proto/pb"},
	"proto/frame":        {"internal/errs", "internal/layout", "internal/qos", "proto/stripe"},
	"proto/pb":           {"internal/errs", "proto/pb"},
	"proto/agent":        {"internal/errs"},
	"proto/rpc":          {"internal/discovery", "internal/errs", "internal/identity", "internal/network", "proto/rpc", "proto/rpcpolicy", "internal/task", "proto/pb"},
	"proto/trust":        {"internal/errs", "internal/identity/", "internal/network", "proto/pb", "proto/rpc"},
	"proto/generate":     {},
	"proto":              {},
	// The roles: beside each other, known to each other by proto alone.
	"meta/state":                        {"internal/errs", "internal/layout", "internal/qos", "proto/stripe", "meta/state/"},
	"meta/placement":                    {"internal/errs", "internal/layout", "meta/placement/topology", "internal/space/backpressure", "meta/state"},
	"meta/repair/reconcile":             {"internal/errs", "internal/layout", "meta/repair/reconcile", "meta/placement/topology", "meta/placement", "meta/state"},
	"meta/replica":                      {"internal/", "meta/replica/"},
	"meta/backup":                       {"internal/errs"},
	"meta":                              {"internal/", "meta/", "proto/"},
	"chunkd/format":                     {"internal/errs", "internal/layout", "proto/stripe"},
	"chunkd/sched":                      {"internal/errs", "internal/layout", "internal/qos", "internal/qos", "chunkd/sched/"},
	"chunkd":                            {"internal/", "chunkd/", "proto/"},
	"client/internal/extent":            {"internal/errs", "internal/layout", "proto/stripe"},
	"client/internal/writer/write":      {"internal/errs", "internal/layout", "proto/stripe", "proto/frame", "client/internal/fifo"},
	"client/internal/reader/read":       {"proto/blocksum", "internal/errs", "internal/layout", "proto/stripe", "proto/frame", "client/internal/extent"},
	"client/internal/gc/clean":          {"proto/blocksum", "internal/errs", "internal/layout", "proto/stripe", "client/internal/extent"},
	"client/internal/takeover/recovery": {"internal/errs", "internal/layout", "proto/stripe"},
	"node/export":                       {"client", "node/export/", "internal/call", "internal/iotimeout", "internal/membudget", "node/export", "internal/call", "internal/task", "internal/textfile", "internal/vfs/uring"}, // of the client, only its public API
	"client":                            {"internal/", "client/", "proto/"},
	// The top.
	"ctl":          {"ctl/", "internal/", "proto/", "meta/", "chunkd/", "client/"},
	"cmd":          {"ctl", "internal/membudget"}, // Only main may manage the heap: other programs embed ctl.
	"ctl/generate": {"ctl", "ctl/generate"},
	"e2e":          {"internal/", "proto/", "meta/", "chunkd/", "client/", "ctl", "ctl/bench/", "e2e/"},
}

const module, commands = "strake/", "ctl/commands/"

// ruleImportsPointDown: each import of this module stands in the table.
func ruleImportsPointDown(t *tree) (bad []string) {
	for _, f := range t.written() {
		allowed, ok := allowedFor(f.dir)
		if f.test || strings.HasSuffix(f.dir, "test") {
			// A test may put its package together with others of the same role.
			role, _ := allowedFor(strings.Split(f.dir, "/")[0])
			allowed = append(slices.Clone(allowed), role...)
		}
		if f.test && (strings.HasPrefix(f.path, f.dir+"/example") || strings.HasPrefix(f.dir, "client/dataset") || f.dir == "node/agent" || f.dir == "client/archive" || f.dir == "client/checkpoint" || f.dir == "client/filesys" || f.dir == "ctl/csi" || f.dir == "ctl/slurm") {
			allowed = append(allowed, "e2e/inprocess", "e2e/examplecell") // examples, and tests of datasets, checkpoints and the agent, run against a real cell
		}
		if f.test {
			allowed = append(allowed, "internal/identity/", "internal/network/memnet", "internal/skiptest")
		}
		if f.test && f.dir == "ctl/console" {
			allowed = append(allowed, "e2e/inprocess") // its pages are tested against a real cell
		}
		if f.test && (f.dir == "node/export/nvmet" || f.dir == "ctl/commands/exportcmd") {
			allowed = append(allowed, "e2e/inprocess") // the start of a gateway is tested against a real cell
		}
		if f.test && f.dir == "ctl/bench/multinode/rendezvous" {
			allowed = append(allowed, "e2e/inprocess") // its ranks meet in a real cell
		}
		if f.test && f.dir == "internal/network/rdma" {
			allowed = append(allowed, "proto/") // the transport's conformance suite runs over it
		}
		if f.test && f.dir == "proto/rpc" {
			allowed = append(allowed, "proto/filespb", "proto/pb", "proto/pb", "proto/pb", "proto/pb", "proto/pb") // it checks the policy of every service
		}
		f.imports(func(p string, s *ast.ImportSpec) {
			to, mine := strings.CutPrefix(p, module)
			switch {
			case !mine || to == f.dir || to == "internal/plantedbug" || to == "internal/poison": // another module, or a test of its own package
			case !ok:
				bad = append(bad, t.at(s, "%s has no line in the table of imports", f.dir))
			case strings.HasPrefix(to, commands) && f.dir != "ctl" && !strings.HasPrefix(f.dir, commands):
				bad = append(bad, t.at(s, "the library %s imports the command package %s: move what they share out of ctl/commands", f.dir, to))
			case isFileSystemPart(to) && !standsOnFileSystem(f.dir):
				bad = append(bad, t.at(s, "%s lies below the file system, and may import only files and its messages, not %s", f.dir, to))
			case to == "internal/tidy":
				bad = append(bad, t.at(s, "%s imports %s, which nothing may", f.dir, to))
			case !slices.ContainsFunc(allowed, func(a string) bool { return a == to || strings.HasPrefix(to+"/", a) && strings.HasSuffix(a, "/") }):
				bad = append(bad, t.at(s, "%s may not import %s; arrows point down only", f.dir, to))
			}
		})
	}
	return bad
}

// isFileSystemPart reports whether a package belongs to the file system itself, and not to the vocabulary that it shares with
// the metadata service and the client's internals. The file system stands on those. It is under internal all the same, because
// that is the only place that the client, the commands and the simulator can all import without making its names public.
func isFileSystemPart(dir string) bool {
	return strings.HasPrefix(dir, "files/") && dir != "proto/filespb"
}

func standsOnFileSystem(dir string) bool {
	top, _, _ := strings.Cut(dir, "/")
	aboveInternals := top == "client" && !strings.HasPrefix(dir, "client/internal/")
	return isFileSystemPart(dir) || aboveInternals || top == "ctl" || top == "e2e"
}

// allowedFor finds the longest entry that holds a folder.
func allowedFor(dir string) (allowed []string, ok bool) {
	best := -1
	for prefix, list := range mayImport {
		if (dir == prefix || strings.HasPrefix(dir, prefix+"/")) && len(prefix) > best {
			best, allowed, ok = len(prefix), list, true
		}
	}
	return allowed, ok
}
