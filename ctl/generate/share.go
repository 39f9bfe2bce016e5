package main

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
)

// writeShare writes the man pages and shell completions. The pages take their
// date from SOURCE_DATE_EPOCH if it is set.
func writeShare(root *cobra.Command, share string) error {
	var failed error
	dir := func(name string) string {
		name = filepath.Join(share, name)
		failed = errors.Join(failed, os.MkdirAll(name, 0o755))
		return name
	}
	man, bash, zsh, fish := dir("man/man1"), dir("bash-completion/completions"), dir("zsh/site-functions"), dir("fish/vendor_completions.d")
	if failed != nil {
		return failed
	}
	root.DisableAutoGenTag = true
	escapeHelp(root)
	return errors.Join(
		doc.GenManTree(root, &doc.GenManHeader{Section: "1", Source: "strake", Manual: "strake manual"}, man),
		root.GenBashCompletionFileV2(filepath.Join(bash, "strake"), true),
		root.GenZshCompletionFile(filepath.Join(zsh, "_strake")),
		root.GenFishCompletionFile(filepath.Join(fish, "strake.fish"), true),
	)
}

// escapeHelp prepares plain help text for the man page generator, which reads Markdown.
func escapeHelp(c *cobra.Command) {
	if c.Name() == "completion" {
		return // cobra's own text is Markdown
	}
	c.Long = escape(c.Long)
	for _, sub := range c.Commands() {
		escapeHelp(sub)
	}
}
