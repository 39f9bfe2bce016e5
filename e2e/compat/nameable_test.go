package compat

import (
	"go/types"
	"slices"
	"strconv"
	"strings"
	"testing"

	"strake/client"
	"strake/internal/skiptest"
)

func promisedObjects(p *types.Package) (objects []types.Object) {
	for _, name := range p.Scope().Names() {
		if promised(p.Name(), name) {
			objects = append(objects, p.Scope().Lookup(name))
		}
	}
	return objects
}

// apiWalk visits every type that a user can reach from an exported name.
type apiWalk struct {
	t       *testing.T
	aliased map[types.Type]bool
	seen    map[*types.Named]bool
}

func (w apiWalk) visit(where string, typ types.Type) {
	switch typ := types.Unalias(typ).(type) {
	case *types.Named:
		w.visitNamed(where, typ)
	case *types.Map:
		w.visit(where, typ.Key())
		w.visit(where, typ.Elem())
	case interface{ Elem() types.Type }: // pointer, slice, array or channel
		w.visit(where, typ.Elem())
	case *types.Signature:
		for _, v := range slices.Concat(slices.Collect(typ.Params().Variables()), slices.Collect(typ.Results().Variables())) {
			w.visit(where, v.Type())
		}
	case *types.Struct:
		for f := range typ.Fields() {
			w.visitMember(where, f)
		}
	case *types.Interface:
		for m := range typ.Methods() {
			w.visitMember(where, m)
		}
	}
}

func (w apiWalk) visitMember(where string, member types.Object) {
	if promised("", member.Name()) {
		w.visit(where+"."+member.Name(), member.Type())
	}
}

func (w apiWalk) visitNamed(where string, typ *types.Named) {
	for arg := range typ.TypeArgs().Types() {
		w.visit(where, arg)
	}
	name := typ.Obj()
	if w.seen[typ] || name.Pkg() == nil || !strings.HasPrefix(name.Pkg().Path(), "strake/") {
		return
	}
	w.seen[typ] = true
	if (internalPath.MatchString(name.Pkg().Path()) || !name.Exported()) && !w.aliased[typ] {
		w.t.Errorf("%s uses %s, which users cannot name: export it or add an alias", where, typ)
		return
	}
	w.visit(name.Name(), typ.Underlying())
	for m := range types.NewMethodSet(types.NewPointer(typ)).Methods() {
		w.visitMember(name.Name(), m.Obj())
	}
}

func TestUsersCanNameEveryTypeAndKind(t *testing.T) {
	skiptest.Long(t, "compiles every dependency of the client")
	public := loadPackages(t, workingTree().source, forUsers)
	w := apiWalk{t, map[types.Type]bool{}, map[*types.Named]bool{}}
	var all []types.Object
	for _, p := range public {
		all = append(all, promisedObjects(p)...)
	}
	values := map[string]bool{}
	kind := types.Unalias(public[0].Scope().Lookup("Kind").Type()).(*types.Named)
	for _, o := range all {
		if alias, ok := o.(*types.TypeName); ok && alias.IsAlias() {
			w.aliased[types.Unalias(alias.Type())] = true
		}
		if c, ok := o.(*types.Const); ok && types.Identical(c.Type(), kind) {
			values[c.Val().String()] = true
		}
	}
	for _, o := range all {
		w.visit(o.Pkg().Name()+"."+o.Name(), o.Type())
	}
	for k := client.KindOK; !strings.HasPrefix(k.String(), "kind-"); k++ {
		if !values[strconv.Itoa(int(k))] {
			t.Errorf("kind %s has no Err constant in package client", k)
		}
	}
}
