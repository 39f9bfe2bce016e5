package compat

import (
	"encoding/json"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"strake/e2e/release"
)

func TestAProgramThatUsesTheWholeGoAPIOfTheReleaseStillCompiles(t *testing.T) {
	eachRelease(t, release.First, func(t *testing.T, old baseline, current build) {
		source := useEverything(t, old.source)
		if err := compile(t, source, current.source); err != nil {
			must(t, compile(t, source, old.source)) // a failure here is a fault of this test
			t.Fatal(err)
		}
	})
}

func TestThatProgramDetectsEachKindOfBreak(t *testing.T) {
	skipUnlessEnabled(t)
	const api = "const Limit = 1\nconst Version = 1\nfunc Dial(string) {}\ntype T struct{ A int }\nfunc (*T) M() {}\ntype I interface{ M() }\n"
	module := func(source string) string {
		dir := t.TempDir()
		must(t, os.Mkdir(filepath.Join(dir, "client"), 0o755))
		must(t, os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module strake\ngo 1.26\n"), 0o644))
		must(t, os.WriteFile(filepath.Join(dir, "client", "a.go"), []byte("package client\n"+source), 0o644))
		return dir
	}
	source := useEverything(t, module(api))
	must(t, compile(t, source, module(strings.NewReplacer("Version = 1", "Version = 2", "A int", "A, B int").Replace(api))))
	for _, change := range [][2]string{
		{"Dial", "Connect"}, {"string", "string, ...int"}, {"Limit = 1", "Limit = 2"}, {"A int", "A uint"},
		{"A int", "A int; b []int"}, {"(*T) M", "(*T) N"}, {"{ M() }", "{ M(); N() }"}, {"{ A int }", "{ U }\ntype U struct{ A int }"},
	} {
		if compile(t, source, module(strings.Replace(api, change[0], change[1], 1))) == nil {
			t.Errorf("the program still compiles after replacing %q with %q", change[0], change[1])
		}
	}
}

// compile builds a program as a package of a source tree, without changing the tree.
func compile(t *testing.T, source, tree string, flags ...string) error {
	tree, err := filepath.Abs(tree)
	must(t, err)
	file, overlay := filepath.Join(t.TempDir(), "user.go"), filepath.Join(t.TempDir(), "overlay.json")
	replace, err := json.Marshal(map[string]map[string]string{"Replace": {filepath.Join(tree, "user", "user.go"): file}})
	must(t, err)
	must(t, os.WriteFile(file, []byte(source), 0o644))
	must(t, os.WriteFile(overlay, replace, 0o644))
	_, err = runIn(tree, "go", slices.Concat([]string{"build", "-gcflags=-e", "-overlay", overlay}, flags, []string{"./user"})...)
	return err
}

// useEverything returns a program that uses every exported name of a source tree.
func useEverything(t *testing.T, tree string) string {
	paths := strings.Fields(run(t, tree, "go", "list", "-f", `{{if ne .Name "main"}}{{.ImportPath}}{{end}}`, "./..."))
	paths = slices.DeleteFunc(paths, func(path string) bool { return !release.Promised(path) })
	exports := map[string]string{}
	for line := range strings.Lines(run(t, tree, "go", append([]string{"list", "-deps", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, paths...)...)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = file
	}
	load := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	p := &program{imports: map[string]string{}}
	for _, path := range paths {
		pkg, err := load.Import(path)
		must(t, err)
		p.usePackage(pkg)
	}
	source := "package user\n"
	for path, name := range p.imports {
		source += fmt.Sprintf("import %s %q\n", name, path)
	}
	return source + compilerResultName.ReplaceAllString(p.body.String(), "_")
}

// compilerResultName matches the names that the compiler gives to unnamed results.
var compilerResultName = regexp.MustCompile(`#rv\d+`)

// program collects declarations that compile only while an API is compatible.
type program struct {
	imports map[string]string // names by import path
	body    strings.Builder
}

func (p *program) add(format string, args ...any) { fmt.Fprintf(&p.body, format+"\n", args...) }

func (p *program) qualify(pkg *types.Package) string {
	p.imports[pkg.Path()] = strings.NewReplacer("/", "_", ".", "_", "-", "_").Replace(pkg.Path())
	return p.imports[pkg.Path()]
}

// unnameable matches a type that a program outside the module cannot write down.
var unnameable = regexp.MustCompile(`/internal/|\.[a-z_]\w*([^\w/.-]|$)`)

// use checks an expression's type, or only its existence if the type cannot be named.
func (p *program) use(expression string, typ types.Type) {
	if unnameable.MatchString(types.TypeString(typ, nil)) {
		p.add("var _ = %s", expression)
	} else {
		p.add("var _ %s = %s", types.TypeString(typ, p.qualify), expression)
	}
}

func (p *program) usePackage(pkg *types.Package) {
	for _, name := range pkg.Scope().Names() {
		object := pkg.Scope().Lookup(name)
		if generic, ok := object.Type().(interface{ TypeParams() *types.TypeParamList }); !object.Exported() || ok && generic.TypeParams() != nil {
			continue
		}
		qualified := p.qualify(pkg) + "." + name
		switch object := object.(type) {
		case *types.TypeName:
			p.useType(qualified, object.Type())
		case *types.Const:
			if strings.HasSuffix(name, "Version") { // format versions grow
				p.add("const _ = %s", qualified)
			} else { // a duplicate key does not compile
				p.add("var _ = map[bool]int{false: 0, %s == %s: 1}", qualified, object.Val().ExactString())
			}
		default:
			p.use(qualified, object.Type())
		}
	}
}

// grpcInterface matches generated interfaces, which grow with each new RPC.
var grpcInterface = regexp.MustCompile(`^strake_proto_pb\.\w+(Client|Server)$`)

func (p *program) useType(name string, typ types.Type) {
	p.add("var _ %s", name)
	if types.Comparable(typ) {
		p.add("var _ map[%s]int", name)
	}
	value := "new(" + name + ")"
	receiver := types.Type(types.NewPointer(typ))
	switch under := typ.Underlying().(type) {
	case *types.Interface:
		value, receiver = "(*"+value+")", typ
		if under.IsMethodSet() && !grpcInterface.MatchString(name) && allExported(under) && !unnameable.MatchString(under.String()) {
			p.add("var _ %s = (%s)(nil)", name, types.TypeString(under, p.qualify))
		}
	case *types.Struct:
		for field := range under.Fields() {
			if field.Exported() {
				p.use(fmt.Sprintf("(&%s{%s: %s.%[2]s}).%[2]s", name, field.Name(), value), field.Type())
			}
		}
	}
	for method := range types.NewMethodSet(receiver).Methods() {
		if method.Obj().Exported() {
			p.use(value+"."+method.Obj().Name(), method.Type())
		}
	}
}

func allExported(i *types.Interface) bool {
	for method := range i.Methods() {
		if !method.Exported() {
			return false
		}
	}
	return true
}
