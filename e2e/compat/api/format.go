package main

import (
	"fmt"
	"go/types"
	"slices"
	"strings"
)

// unnamed stands for a type of this module that a user's program cannot name.
const unnamed = "<internal>"

// typeNames gives each of the module's public types one name, so that moving or renaming
// a type behind an alias does not change the lists.
type typeNames map[*types.TypeName]string

// nameTypes prefers the name that is already promised, then the declared one, then the first alias.
func nameTypes(objects []types.Object, promised []string) typeNames {
	listed := func(o *types.TypeName) bool {
		prefix := qualified(o) + " type "
		i, _ := slices.BinarySearch(promised, prefix)
		return i < len(promised) && strings.HasPrefix(promised[i], prefix)
	}
	declared := func(o *types.TypeName) bool { return !o.IsAlias() }
	names := typeNames{}
	for _, preferred := range []func(*types.TypeName) bool{listed, declared, (*types.TypeName).IsAlias} {
		for _, object := range objects {
			name, isType := object.(*types.TypeName)
			named, isNamed := types.Unalias(object.Type()).(*types.Named)
			if isType && isNamed && inModule(named.Obj()) && named.TypeArgs() == nil && names[named.Obj()] == "" && preferred(name) {
				names[named.Obj()] = qualified(name)
			}
		}
	}
	return names
}

func inModule(object types.Object) bool {
	return object.Pkg() != nil && strings.HasPrefix(object.Pkg().Path(), "strake/")
}

// format prints a type without aliases and parameter names, which callers do not depend on.
func (n typeNames) format(typ types.Type) string {
	switch t := types.Unalias(typ).(type) {
	case *types.Named:
		return n.named(t)
	case *types.Basic:
		return types.Typ[t.Kind()].String()
	case *types.TypeParam:
		return fmt.Sprint("$", t.Index())
	case *types.Pointer:
		return "*" + n.format(t.Elem())
	case *types.Slice:
		return "[]" + n.format(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), n.format(t.Elem()))
	case *types.Map:
		return fmt.Sprintf("map[%s]%s", n.format(t.Key()), n.format(t.Elem()))
	case *types.Chan:
		return map[types.ChanDir]string{types.SendRecv: "chan ", types.SendOnly: "chan<- ", types.RecvOnly: "<-chan "}[t.Dir()] + n.format(t.Elem())
	case *types.Signature:
		return "func" + n.typeParams(t.TypeParams()) + n.signature(t)
	case *types.Struct:
		return "struct{" + join(slices.Collect(t.Fields()), "; ", func(f *types.Var) string { return f.Name() + " " + n.format(f.Type()) }) + "}"
	case *types.Interface:
		if t.IsMethodSet() {
			return "interface{" + join(slices.Collect(t.Methods()), "; ", func(m *types.Func) string { return m.Name() + n.signature(m.Signature()) }) + "}"
		}
	}
	return types.Unalias(typ).String()
}

func (n typeNames) named(t *types.Named) string {
	name, public := n[t.Obj()]
	switch {
	case public:
	case inModule(t.Obj()):
		name = unnamed
	case t.Obj().Pkg() == nil:
		name = t.Obj().Name()
	default:
		name = qualified(t.Obj())
	}
	if t.TypeArgs() != nil {
		name += "[" + join(slices.Collect(t.TypeArgs().Types()), ", ", n.format) + "]"
	}
	return name
}

func (n typeNames) signature(s *types.Signature) string {
	typeOf := func(v *types.Var) string {
		if s.Variadic() && v == s.Params().At(s.Params().Len()-1) {
			return "..." + strings.TrimPrefix(n.format(v.Type()), "[]")
		}
		return n.format(v.Type())
	}
	results := join(slices.Collect(s.Results().Variables()), ", ", typeOf)
	if s.Results().Len() > 1 {
		results = "(" + results + ")"
	}
	return strings.TrimSpace("(" + join(slices.Collect(s.Params().Variables()), ", ", typeOf) + ") " + results)
}

func (n typeNames) typeParams(params *types.TypeParamList) string {
	if params == nil {
		return ""
	}
	return "[" + join(slices.Collect(params.TypeParams()), ", ", func(p *types.TypeParam) string { return n.format(p.Constraint()) }) + "]"
}

func join[T any](items []T, separator string, format func(T) string) string {
	parts := make([]string, len(items))
	for i, item := range items {
		parts[i] = format(item)
	}
	return strings.Join(parts, separator)
}
