package compat

import (
	"fmt"
	"go/token"
	"go/types"
	"strings"
)

// flatten copies the promised names of packages into one package, along with all types of the module that they reach.
//
// Package apidiff compares the contents of a type only if the compared package defines it, and then accepts a new name
// for it. In the copy, a type may therefore move to another package, but may not lose a field or a method.
func flatten(packages []*types.Package) *types.Package {
	f := flattener{into: types.NewPackage("strake", "strake"), copies: map[string]*types.Named{}}
	for _, pkg := range packages {
		for _, name := range pkg.Scope().Names() {
			if promised(pkg.Name(), name) {
				f.into.Scope().Insert(f.object(pkg.Scope().Lookup(name)))
			}
		}
	}
	return f.into
}

// flatName returns the name of a copy: Client.Dial for client.Dial. The capital letter keeps it exported.
func flatName(pkg, name string) string { return strings.ToUpper(pkg[:1]) + pkg[1:] + "." + name }

type flattener struct {
	into   *types.Package
	copies map[string]*types.Named // by the full name of the original
}

func (f flattener) object(o types.Object) types.Object {
	name, typ := flatName(o.Pkg().Name(), o.Name()), f.copy(o.Type())
	switch o := o.(type) {
	case *types.Const:
		return types.NewConst(token.NoPos, f.into, name, typ, o.Val())
	case *types.Func:
		return types.NewFunc(token.NoPos, f.into, name, typ.(*types.Signature))
	case *types.TypeName:
		return types.NewTypeName(token.NoPos, f.into, name, typ)
	}
	return types.NewVar(token.NoPos, f.into, name, typ)
}

func (f flattener) copy(typ types.Type) types.Type {
	switch typ := types.Unalias(typ).(type) {
	case *types.Basic:
		return typ
	case *types.Pointer:
		return types.NewPointer(f.copy(typ.Elem()))
	case *types.Slice:
		return types.NewSlice(f.copy(typ.Elem()))
	case *types.Array:
		return types.NewArray(f.copy(typ.Elem()), typ.Len())
	case *types.Map:
		return types.NewMap(f.copy(typ.Key()), f.copy(typ.Elem()))
	case *types.Chan:
		return types.NewChan(typ.Dir(), f.copy(typ.Elem()))
	case *types.Signature:
		return f.signature(nil, typ)
	case *types.Struct:
		return f.structure(typ)
	case *types.Interface:
		var methods []*types.Func
		for m := range typ.Methods() {
			methods = append(methods, types.NewFunc(token.NoPos, f.into, m.Name(), f.signature(nil, m.Signature())))
		}
		return types.NewInterfaceType(methods, nil).Complete()
	case *types.Named:
		return f.named(typ)
	}
	panic(fmt.Sprintf("flatten cannot copy the %T %[1]v", typ))
}

// named copies a type of the module, or an instance of any generic type, whose arguments may be of the module.
func (f flattener) named(typ *types.Named) *types.Named {
	pkg := typ.Obj().Pkg()
	if pkg == nil || !strings.HasPrefix(pkg.Path(), "strake/") && typ.TypeArgs() == nil {
		return typ
	}
	if known := f.copies[typ.String()]; known != nil {
		return known
	}
	name := strings.TrimPrefix(types.TypeString(typ, (*types.Package).Name), pkg.Name()+".")
	named := types.NewNamed(types.NewTypeName(token.NoPos, f.into, flatName(pkg.Name(), name), nil), nil, nil)
	f.copies[typ.String()] = named
	named.SetUnderlying(f.copy(typ.Underlying()))
	for m := range typ.Methods() {
		if promised("", m.Name()) {
			receiver := types.NewParam(token.NoPos, f.into, "", named)
			if _, ok := m.Signature().Recv().Type().(*types.Pointer); ok {
				receiver = types.NewParam(token.NoPos, f.into, "", types.NewPointer(named))
			}
			named.AddMethod(types.NewFunc(token.NoPos, f.into, m.Name(), f.signature(receiver, m.Signature())))
		}
	}
	return named
}

func (f flattener) signature(receiver *types.Var, s *types.Signature) *types.Signature {
	tuple := func(t *types.Tuple) *types.Tuple {
		var list []*types.Var
		for v := range t.Variables() {
			list = append(list, types.NewParam(token.NoPos, f.into, "", f.copy(v.Type())))
		}
		return types.NewTuple(list...)
	}
	return types.NewSignatureType(receiver, nil, nil, tuple(s.Params()), tuple(s.Results()), s.Variadic())
}

// structure copies a struct. Of a field that users cannot reach, it keeps only whether it is comparable.
func (f flattener) structure(s *types.Struct) *types.Struct {
	var fields []*types.Var
	for field := range s.Fields() {
		if field.Embedded() || promised("", field.Name()) {
			fields = append(fields, types.NewField(token.NoPos, f.into, field.Name(), f.copy(field.Type()), field.Embedded()))
		} else if !types.Comparable(field.Type()) {
			fields = append(fields, types.NewField(token.NoPos, f.into, "_", types.NewSlice(types.Typ[types.Int]), false))
		}
	}
	return types.NewStruct(fields, nil)
}
