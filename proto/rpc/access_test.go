package rpc

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"strake/proto/pb"
)

// methods returns every method of strake's services.
func methods() (list []string) {
	protoregistry.GlobalFiles.RangeFilesByPackage(pb.File_meta_proto.Package(), func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			s := f.Services().Get(i)
			for j := range s.Methods().Len() {
				list = append(list, fmt.Sprintf("/%s/%s", s.FullName(), s.Methods().Get(j).Name()))
			}
		}
		return true
	})
	return list
}

func TestEveryMethodHasOneRule(t *testing.T) {
	rows := map[string]int{}
	for _, row := range access {
		for _, method := range row.methods {
			rows[method]++
		}
	}
	if len(methods()) < 60 {
		t.Fatalf("found only %v", methods())
	}
	for _, method := range methods() {
		if rows[method] != 1 {
			t.Errorf("%s has %d rows in access.go, want 1", method, rows[method])
		}
	}
}
