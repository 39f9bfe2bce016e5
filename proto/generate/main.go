// Command generate generates the Go code for the protobuf files, using only Go tools. It compiles them with
// protocompile and passes the result to the protoc-gen-go plugins that go.mod pins. With -check it changes
// nothing, and fails if a committed file is stale.
package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/pluginpb"
)

// packages are the folders of the .proto files. A file may import one from any of them.
var packages = []string{"proto/pb", "proto/filespb", "proto/agent/peerpb"}

func main() {
	check := flag.Bool("check", false, "fail when a committed file is stale, change nothing")
	dirs := flag.String("dir", strings.Join(packages, ","), "folders of the .proto files")
	flag.Parse()
	for dir := range strings.SplitSeq(*dirs, ",") {
		if err := run(dir, *check); err != nil {
			fmt.Fprintln(os.Stderr, "generate:", err)
			os.Exit(1)
		}
	}
}

func run(dir string, check bool) error {
	request, err := compile(dir)
	if err != nil {
		return err
	}
	for _, plugin := range []string{"protoc-gen-go", "protoc-gen-go-grpc"} {
		response, err := generate(plugin, request)
		if err != nil {
			return err
		}
		for _, f := range response.File {
			if err := write(filepath.Join(dir, f.GetName()), []byte(f.GetContent()), check); err != nil {
				return err
			}
		}
	}
	return nil
}

// compile parses the .proto files into what a protoc plugin reads.
func compile(dir string) (*pluginpb.CodeGeneratorRequest, error) {
	files, err := fs.Glob(os.DirFS(dir), "*.proto")
	if err != nil {
		return nil, err
	}
	compiler := protocompile.Compiler{
		Resolver:       &protocompile.SourceResolver{ImportPaths: slices.Concat([]string{dir}, packages)},
		SourceInfoMode: protocompile.SourceInfoStandard,
	}
	compiled, err := compiler.Compile(context.Background(), files...)
	if err != nil {
		return nil, err
	}
	request := &pluginpb.CodeGeneratorRequest{
		FileToGenerate: files,
		Parameter:      proto.String("paths=source_relative"),
	}
	for _, f := range compiled {
		addFile(request, f)
	}
	return request, nil
}

// addFile adds a file once, after the files that it imports. A plugin needs them in that order.
func addFile(request *pluginpb.CodeGeneratorRequest, f protoreflect.FileDescriptor) {
	for _, added := range request.ProtoFile {
		if added.GetName() == f.Path() {
			return
		}
	}
	for i := range f.Imports().Len() {
		addFile(request, f.Imports().Get(i).FileDescriptor)
	}
	request.ProtoFile = append(request.ProtoFile, protodesc.ToFileDescriptorProto(f))
}

func generate(plugin string, request *pluginpb.CodeGeneratorRequest) (*pluginpb.CodeGeneratorResponse, error) {
	in, err := proto.Marshal(request)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command("go", "tool", plugin)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(in), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", plugin, err)
	}
	response := &pluginpb.CodeGeneratorResponse{}
	if err := proto.Unmarshal(out, response); err != nil {
		return nil, err
	}
	if response.Error != nil {
		return nil, fmt.Errorf("%s: %s", plugin, response.GetError())
	}
	return response, nil
}

func write(path string, content []byte, check bool) error {
	old, err := os.ReadFile(path)
	if err == nil && bytes.Equal(old, content) {
		return nil
	}
	if check {
		return fmt.Errorf("%s is stale: run `make generate` and commit the result", path)
	}
	return os.WriteFile(path, content, 0o644)
}
