// Command generate derives documentation from strake's command tree and from the results of its benchmarks.
//
// By default it writes the command reference, docs/reference/commands.md, and the manual's figures; with -check it
// fails if one of them is stale. With -share it writes man pages and shell
// completions instead, laid out as under /usr/share.
package main

import (
	"bytes"
	"flag"
	"fmt"
	"os"

	"strake/ctl"
)

const referenceFile = "docs/reference/commands.md"

func main() {
	check := flag.Bool("check", false, "fail if a generated file is stale, and change nothing")
	share := flag.String("share", "", "write man pages and completions into this `directory`")
	flag.Parse()
	if err := run(*share, *check); err != nil {
		fmt.Fprintln(os.Stderr, "generate:", err)
		os.Exit(1)
	}
}

func run(share string, check bool) error {
	if share != "" {
		return writeShare(ctl.Tree(), share)
	}
	files, err := renderFigures()
	if err != nil {
		return err
	}
	files[referenceFile] = reference(ctl.Tree())
	for name, want := range files {
		if err := update(name, want, check); err != nil {
			return err
		}
	}
	return nil
}

// update writes a file, or with check compares it.
func update(name string, want []byte, check bool) error {
	if !check {
		return os.WriteFile(name, want, 0o644)
	}
	got, err := os.ReadFile(name)
	if err == nil && !bytes.Equal(got, want) {
		return fmt.Errorf("%s is stale: run make generate", name)
	}
	return err
}
