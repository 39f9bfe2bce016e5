package filesystems

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path"
	"strconv"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench"
	"strake/files/node"
	"strake/files/paths"
	"strake/internal/layout"
	"strake/internal/skiptest"
	"strake/internal/task"
)

var (
	importedPackage = flag.String("import.package", "networkx", "the installed Python package that the benchmarks import")
	importingNodes  = flag.Int("import.nodes", 1000, "how many simulated nodes import it at once")
)

const sitePackages = "envs/train/lib/python3/site-packages"

// importScript prints the source files of the modules that a package loads from a directory.
const importScript = `import sys
sys.path.insert(0, sys.argv[1])
__import__(sys.argv[2])
for module in list(sys.modules.values()):
    if (getattr(module, "__file__", None) or "").startswith(sys.argv[1]): print(module.__file__[len(sys.argv[1]) + 1:], module.__cached__[len(sys.argv[1]) + 1:])`

// module has the paths of a module's source and of its compiled form.
type module struct{ source, compiled string }

func (p *processes) importFrom(dir string) (modules []module) {
	cmd := exec.Command("python3", "-c", importScript, dir+"/"+sitePackages, *importedPackage)
	cmd.Env, cmd.Stderr = append(os.Environ(), "PYTHONDONTWRITEBYTECODE="), os.Stderr
	out, err := cmd.Output()
	must(p.b, err)
	for line := range strings.Lines(string(out)) {
		source, compiled, _ := strings.Cut(strings.TrimSpace(line), " ")
		modules = append(modules, module{path.Join(sitePackages, source), path.Join(sitePackages, compiled)})
	}
	return modules
}

// installPackage copies the package into the file system, and has Python compile it there.
func (p *processes) installPackage() (modules []module) {
	found, err := exec.Command("python3", "-c", fmt.Sprintf("import %s as p; print(p.__path__[0])", *importedPackage)).Output()
	if err != nil {
		skiptest.Missing(p.b, "it needs Python with the package %s", *importedPackage)
	}
	local := p.b.TempDir()
	p.script(local, fmt.Sprintf("mkdir -p %s; cp -a %s %[1]s; find . -name __pycache__ -prune -exec rm -r {} +", sitePackages, strconv.Quote(strings.TrimSpace(string(found)))))
	modules = p.importFrom(local)
	p.withMounts(1, nil, func(dirs []string) { p.script(dirs[0], "cp -a "+local+"/envs .") })
	time.Sleep(restTime)
	return modules
}

// BenchmarkImport counts the calls of a fresh mount while Python imports a package. They include those that renew the
// lease, and leave out the heartbeats.
func BenchmarkImport(b *testing.B) {
	p := startProcesses(b, 6)
	p.installPackage()
	p.withCountedMount(func(dir string, counted *link) {
		for _, name := range []string{"cold", "repeated"} {
			counted.calls.Store(0)
			modules := p.importFrom(dir)
			b.ReportMetric(float64(counted.calls.Load())/float64(len(modules)), name+"-calls/module")
			b.ReportMetric(float64(len(modules)), "modules")
		}
	})
}

// BenchmarkManyImports reports the CPU time of the name server's process while many new nodes import a package at once.
// The nodes are in this process, and read no data. With the name server of an earlier release, they work as its own do.
func BenchmarkManyImports(b *testing.B) {
	compare(b, func(p *processes) func(figures) {
		modules, cells := p.installPackage(), []*client.Cell{p.dial(), p.dial(), p.dial(), p.dial()}
		meter := bench.HostMeter{PIDs: map[string][]int{bench.RoleChunkd: {p.host().Pid()}}}
		return func(f figures) {
			nodes := make([]*node.FS, *importingNodes)
			must(b, inParallel(len(nodes), func(i int) (err error) {
				cfg := node.Config{RT: task.Real, Log: quiet, Cell: cells[i%len(cells)].Internal().Files(), Name: layout.VolumeName{Volume: "fs"}}
				nodes[i], err = node.Open(b.Context(), cfg)
				return err
			}))
			before, err := meter.Read()
			must(b, err)
			f.time("wall", func() {
				must(b, inParallel(len(nodes), func(i int) error { return simulateImport(b.Context(), paths.Walker{FS: nodes[i]}, modules) }))
			})
			after, err := meter.Read()
			must(b, err)
			f["name-server-cpu"] = after.Used(before)[bench.RoleChunkd]
			must(b, inParallel(len(nodes), func(i int) error { return nodes[i].Close(b.Context()) }))
		}
	})
}

// simulateImport makes the requests that Python makes of a mount, and takes about as long to run each module.
func simulateImport(ctx context.Context, w paths.Walker, modules []module) error {
	const runTime = 3 * time.Millisecond
	listed := map[string]bool{}
	for _, m := range modules {
		dir := path.Dir(m.source)
		if !listed[dir] {
			listed[dir] = true
			if _, _, err := w.List(ctx, dir, ""); err != nil {
				return err
			}
		}
		for _, name := range []string{dir, m.source, m.source} {
			if _, err := w.Stat(ctx, name, true); err != nil {
				return err
			}
		}
		h, err := w.Open(ctx, m.compiled, os.O_RDONLY, 0)
		if err != nil {
			return err
		}
		if err := h.Close(ctx); err != nil {
			return err
		}
		time.Sleep(runTime)
	}
	return nil
}
