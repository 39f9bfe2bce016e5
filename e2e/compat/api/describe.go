package main

import (
	"cmp"
	"fmt"
	"go/types"
	"regexp"
	"slices"
	"strings"
)

// api collects one line for each fact that a user's program can depend on.
type api struct {
	names typeNames
	lines []string
}

// describe returns the sorted lines of the lists for some packages. The promised lines, also
// sorted, only decide under which of its names a type is listed.
func describe(packages []*types.Package, promised []string) []string {
	var objects []types.Object
	for _, pkg := range packages {
		for _, name := range pkg.Scope().Names() {
			if object := pkg.Scope().Lookup(name); object.Exported() {
				objects = append(objects, object)
			}
		}
	}
	slices.SortFunc(objects, func(a, b types.Object) int { return cmp.Compare(qualified(a), qualified(b)) })
	a := &api{names: nameTypes(objects, promised)}
	for _, object := range objects {
		a.addObject(object)
	}
	slices.Sort(a.lines)
	return slices.Compact(a.lines)
}

func (a *api) add(format string, args ...any) {
	a.lines = append(a.lines, fmt.Sprintf(format, args...))
}

func (a *api) addObject(object types.Object) {
	name, typ := qualified(object), a.names.format(object.Type())
	switch object := object.(type) {
	case *types.Const:
		if strings.HasSuffix(name, "Version") { // format versions grow
			a.add("%s const %s", name, typ)
		} else {
			a.add("%s const %s = %s", name, typ, object.Val().ExactString())
		}
	case *types.Var:
		a.add("%s var %s", name, typ)
	case *types.Func:
		a.add("%s %s", name, typ)
	case *types.TypeName:
		if named, ok := types.Unalias(object.Type()).(*types.Named); ok && a.names[named.Obj()] == name {
			a.addType(name, named)
		} else {
			a.add("%s alias %s", name, typ)
		}
	}
}

// grpcInterface matches generated interfaces, which grow with each new RPC.
var grpcInterface = regexp.MustCompile(`^strake/proto/pb\.\w+(Client|Server)$`)

func (a *api) addType(name string, typ *types.Named) {
	var kind string
	switch under := typ.Underlying().(type) {
	case *types.Struct:
		kind = "struct"
		a.addFields(name, "field", under, map[*types.Struct]bool{})
		if types.Comparable(typ) {
			a.add("%s comparable", name)
		}
	case *types.Interface:
		kind = "interface"
		// A new method breaks the user's implementations, so it must change this line.
		if methods := slices.Collect(under.Methods()); !grpcInterface.MatchString(name) &&
			!slices.ContainsFunc(methods, func(m *types.Func) bool { return !m.Exported() }) {
			kind += "{" + join(methods, ", ", (*types.Func).Name) + "}"
		}
	default:
		kind = a.names.format(under)
	}
	a.add("%s type %s%s", name, a.names.typeParams(typ.TypeParams()), kind)

	byValue := types.NewMethodSet(typ)
	for _, set := range []*types.MethodSet{byValue, types.NewMethodSet(types.NewPointer(typ))} {
		for method := range set.Methods() {
			if m := method.Obj(); m.Exported() {
				kind := "method"
				if byValue.Lookup(m.Pkg(), m.Name()) == nil {
					kind = "pointer method"
				}
				a.add("%s.%s %s%s", name, m.Name(), kind, a.names.signature(m.Type().(*types.Signature)))
			}
		}
	}
}

// addFields lists a struct's fields, and those of embedded structs that are not listed elsewhere.
func (a *api) addFields(name, kind string, s *types.Struct, seen map[*types.Struct]bool) {
	seen[s] = true
	for field := range s.Fields() {
		typ := a.names.format(field.Type())
		if field.Exported() && field.Embedded() {
			a.add("%s.%s embedded %s %s", name, field.Name(), kind, typ)
		} else if field.Exported() {
			a.add("%s.%s %s %s", name, field.Name(), kind, typ)
		}
		inner := field.Type().Underlying()
		if pointer, ok := inner.(*types.Pointer); ok {
			inner = pointer.Elem().Underlying()
		}
		if inner, ok := inner.(*types.Struct); ok && field.Embedded() && !seen[inner] && (!field.Exported() || strings.Contains(typ, unnamed)) {
			a.addFields(name, "promoted field", inner, seen)
		}
	}
}

func qualified(object types.Object) string { return object.Pkg().Path() + "." + object.Name() }
