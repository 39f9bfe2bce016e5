// Command generate derives documentation from strake's command tree.
//
// By default it writes the command reference, docs/commands.md; with -check it
// fails if that file is stale. With -share it writes man pages and shell
// completions instead, laid out as under /usr/share.
package main

import (
	"bytes"
	"flag"
	"fmt"
	"os"

	"strake/ctl"
)

const referenceFile = "docs/commands.md"

func main() {
	check := flag.Bool("check", false, "fail if "+referenceFile+" is stale, and change nothing")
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
	want := reference(ctl.Tree())
	if !check {
		return os.WriteFile(referenceFile, want, 0o644)
	}
	got, err := os.ReadFile(referenceFile)
	if err == nil && !bytes.Equal(got, want) {
		return fmt.Errorf("%s is stale: run make generate", referenceFile)
	}
	return err
}
