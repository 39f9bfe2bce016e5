package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"strake/e2e/release"
)

// These match parts of strake.h.
var (
	cComment   = regexp.MustCompile(`(?s)/\*.*?\*/`)
	cConstant  = regexp.MustCompile(`(STRAKE_\w+) [=\d]`)
	cPrototype = regexp.MustCompile(`(?m)^\w[\w *]*\b(strake_\w+)\([^;]*;`)
	cStruct    = regexp.MustCompile(`typedef struct (\{[^}]*\}) (\w+);`)
	cField     = regexp.MustCompile(`(\w+)(?:\[\d+\])?;`)
)

// TestCProgramsOfTheReleaseStillCompileAndLink builds a program that uses everything in the
// release's header with each header, and runs it with the current library.
func TestCProgramsOfTheReleaseStillCompileAndLink(t *testing.T) {
	eachRelease(t, release.OldestPeer, func(t *testing.T, old baseline, current build) {
		out, capi := t.TempDir(), filepath.Join("client", "capi")
		header, err := os.ReadFile(filepath.Join(old.source, capi, "strake.h"))
		must(t, err)
		source, program, lib := filepath.Join(out, "user.c"), filepath.Join(out, "user"), filepath.Join(out, "lib")
		must(t, os.WriteFile(source, []byte(useHeader(t, string(header))), 0o644))
		run(t, filepath.Join(current.source, capi), "make", "OUT="+out, "CFLAGS=-O0")
		var values []string
		for _, b := range []build{old.build, current} {
			run(t, "", "cc", "-Werror", "-I", filepath.Join(b.source, capi), "-o", program, source, "-L", lib, "-l:libstrake.so.1", "-Wl,-rpath,"+lib)
			values = append(values, run(t, "", program))
		}
		for line := range strings.Lines(values[0]) {
			if !strings.Contains("\n"+values[1], "\n"+line) {
				t.Errorf("changed: %s", strings.TrimSpace(line))
			}
		}
	})
}

// useHeader returns a program that repeats a header's prototypes, which fails if one has
// changed, refers to each function, and prints each constant and the layout of each struct.
func useHeader(t *testing.T, header string) string {
	header = cComment.ReplaceAllString(header, "")
	constants, prototypes, structs := cConstant.FindAllStringSubmatch(header, -1), cPrototype.FindAllStringSubmatch(header, -1), cStruct.FindAllStringSubmatch(header, -1)
	if len(constants) < 29 || len(prototypes) < 15 || len(structs) < 5 {
		t.Fatalf("found only %d constants, %d functions and %d structs in the release's header", len(constants), len(prototypes), len(structs))
	}
	var top, body strings.Builder
	for _, m := range prototypes {
		fmt.Fprintf(&top, "%s\nvoid *use_%s = %[2]s;\n", m[0], m[1])
	}
	for _, m := range constants {
		fmt.Fprintf(&body, "SHOW(%s);\n", m[1])
	}
	for _, m := range structs {
		fmt.Fprintf(&top, "typedef struct %s old_%s;\n", m[1], m[2])
		fmt.Fprintf(&body, "SHOW(sizeof(%s));\n", m[2])
		for _, field := range cField.FindAllStringSubmatch(m[1], -1) {
			fmt.Fprintf(&body, "SHOW(offsetof(%s, %s));\nSHOW(SAME_TYPE(%[1]s, %[2]s));\n", m[2], field[1])
		}
	}
	return fmt.Sprintf(`#include <stdio.h>
#include <strake.h>
#define SHOW(x) printf("%%s = %%lld\n", #x, (long long)(x))
#define SAME_TYPE(s, f) __builtin_types_compatible_p(__typeof__(((s *)0)->f), __typeof__(((old_##s *)0)->f))
%s
int main(void) {
%s}
`, &top, &body)
}
