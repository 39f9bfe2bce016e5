package compat

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/reflect/protoreflect"

	"strake/e2e/release"
)

func TestRPCsKeepTheirWireFormat(t *testing.T) {
	eachRelease(t, release.OldestPeer, compareRPCs)
}

func compareRPCs(t *testing.T, old baseline, current build) {
	before, after := wireFormat(t, old.source), wireFormat(t, current.source)
	if len(before) < 100 {
		t.Fatalf("found only %d fields and methods in the release", len(before))
	}
	for _, element := range before {
		if !slices.Contains(after, element) {
			t.Errorf("removed or changed: %s", element)
		}
	}
}

// wireFormat describes each method, field and enum value of a tree's .proto files.
func wireFormat(t *testing.T, source string) (elements []string) {
	t.Helper()
	var paths, dirs []string
	for _, top := range productDirs(t, source) {
		eachFile(t, filepath.Join(source, top), func(path, _ string) {
			if filepath.Ext(path) == ".proto" {
				paths = append(paths, path)
				dirs = append(dirs, filepath.Dir(path))
			}
		})
	}
	for _, path := range paths {
		imports := append([]string{filepath.Dir(path)}, dirs...) // A file may import one of another package.
		compiler := protocompile.Compiler{Resolver: &protocompile.SourceResolver{ImportPaths: imports}}
		files, err := compiler.Compile(t.Context(), filepath.Base(path))
		must(t, err)
		must(t, walk.Descriptors(files[0], func(d protoreflect.Descriptor) error {
			elements = append(elements, fmt.Sprint(d.FullName(), " ", encoding(d)))
			return nil
		}))
	}
	return elements
}

func encoding(d protoreflect.Descriptor) []any {
	switch d := d.(type) {
	case protoreflect.FieldDescriptor:
		if m := d.Message(); m != nil {
			return []any{d.Number(), d.Cardinality(), m.FullName()}
		}
		return []any{d.Number(), d.Cardinality(), d.Kind()}
	case protoreflect.EnumValueDescriptor:
		return []any{d.Number()}
	case protoreflect.MethodDescriptor:
		return []any{d.Input().FullName(), d.IsStreamingClient(), d.Output().FullName(), d.IsStreamingServer()}
	}
	return nil
}
