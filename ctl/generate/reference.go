package main

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const introduction = "<!-- Generated from the command tree by `make generate`. Do not edit. -->\n" +
	"# Command reference\n\n" +
	"This page lists every command and flag. `strake COMMAND --help` and `man strake-COMMAND` add details and examples.\n\n"

// reference renders the command tree as Markdown, one section per top-level command.
func reference(root *cobra.Command) []byte {
	var b bytes.Buffer
	b.WriteString(introduction)
	var links []string
	for _, c := range visible(root) {
		links = append(links, fmt.Sprintf("[%s](#%[1]s)", c.Name()))
	}
	fmt.Fprintf(&b, "%s\n\n## Global flags\n", strings.Join(links, " · "))
	writeFlags(&b, root)
	for _, c := range visible(root) {
		fmt.Fprintf(&b, "\n## %s\n", c.Name())
		writeCommand(&b, c)
	}
	return b.Bytes()
}

func visible(parent *cobra.Command) []*cobra.Command {
	return slices.DeleteFunc(slices.Clone(parent.Commands()), func(c *cobra.Command) bool { return !c.IsAvailableCommand() })
}

func writeCommand(b *bytes.Buffer, c *cobra.Command) {
	// A command that only groups others takes no arguments or flags of its own.
	if !c.HasAvailableSubCommands() || c.HasAvailableLocalFlags() || c.Use != c.Name() {
		fmt.Fprintf(b, "\n`%s`: %s\n", strings.TrimSuffix(c.UseLine(), " [flags]"), escape(c.Short))
		writeFlags(b, c)
	}
	for _, sub := range visible(c) {
		writeCommand(b, sub)
	}
}

func writeFlags(b *bytes.Buffer, c *cobra.Command) {
	if c.HasAvailableLocalFlags() {
		b.WriteString("\n")
	}
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			syntax, usage := describe(f)
			fmt.Fprintf(b, "- `%s`: %s\n", syntax, escape(usage))
		}
	})
}

// describe returns the two columns that --help prints for a flag.
func describe(f *pflag.Flag) (syntax, usage string) {
	var alone pflag.FlagSet
	alone.AddFlag(f)
	syntax, usage, _ = strings.Cut(strings.TrimSpace(alone.FlagUsages()), "  ")
	return syntax, strings.Join(strings.Fields(usage), " ")
}

// escape keeps Markdown from interpreting help text.
func escape(text string) string {
	return strings.NewReplacer(`\`, `\\`, "*", `\*`, "<", `\<`, "](", `\](`).Replace(text)
}
