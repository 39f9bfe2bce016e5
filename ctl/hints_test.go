package ctl

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"strake/ctl/cli"
)

var (
	// advisedCommand matches a command after the punctuation or the word that introduces advice. The
	// command ends with its clause.
	advisedCommand = regexp.MustCompile("(?:`|: +|\\| |&& |\\b(?:run|sudo|then|with|or) )strake ([a-z][^`|&;,:()\n]*)")
	// clauseEnd matches where prose continues after a command that is not in backticks.
	clauseEnd = regexp.MustCompile(`\.( |$)| (or|and|then|with|--) `)
	// foreignCommand matches a command of another program, whose flags cannot be checked.
	foreignCommand = regexp.MustCompile("\\b(tar|systemctl|docker|kubectl|nvme|journalctl|qemu-img|salloc|srun|mpirun) [^`;,\n]*|--dhchap-\\S+")
	// advisedFlag matches a flag, and the word after it if that makes it the prefix of several.
	advisedFlag = regexp.MustCompile("[ `(]--([a-z][a-z0-9-]*[a-z0-9])( flags|[^-_%*a-z0-9]|$)")
)

// TestMessagesAdviseOnlyCommandsAndFlagsThatExist checks every string in the product's Go source,
// which includes the hints, warnings and help. A flag in a command line must belong to that
// command. A flag that stands alone must belong to some command.
func TestMessagesAdviseOnlyCommandsAndFlagsThatExist(t *testing.T) {
	root, commands := Tree(), 0
	for _, dir := range []string{"chunkd", "client", "ctl", "files", "internal", "meta", "node", "proto"} {
		eachString(t, filepath.Join("..", dir), func(at token.Position, text string) {
			commands += len(advisedCommand.FindAllString(text, -1))
			for _, err := range wrongAdvice(root, text) {
				t.Errorf("%s: %v, in %.200q", at, err, text)
			}
		})
	}
	if commands < 200 {
		t.Errorf("found only %d commands in the source", commands)
	}
}

func TestWrongAdviceIsFound(t *testing.T) {
	root := Tree()
	for text, wrong := range map[string]bool{
		"run `strake login --as %s`, or repeat with --yes": false,
		"create it with `tar --hard-dereference`":          false,
		"run `strake server join --as NAME`":               true,
		"list them: strake volume lst":                     true,
		"repeat with --yess":                               true,
	} {
		if found := wrongAdvice(root, text); (len(found) > 0) != wrong {
			t.Errorf("%q: found %v", text, found)
		}
	}
}

// Two commands share these hints, and only one of them has --as.
func TestARefusedJoinAdvisesOnlyItsOwnFlags(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startSecureCell(t, "90d")
		c.ok("gpu", "server join --token "+c.ok("0", "ca token --role admin --name one"))
		c.ok("foreign", "ca init --name foreign")
		unused := c.ok("0", "ca token --role admin --name two")
		for _, machine := range []string{"gpu", "foreign"} { // The cell refuses one, and the command the other.
			for _, command := range []string{"server join", "login"} {
				_, bad, _ := c.run(machine, command+" --token "+unused)
				if !strings.Contains(bad, "--yes") || strings.Contains(bad, "--as") != (command == "login") {
					t.Errorf("%s on %s: %s", command, machine, bad)
				}
			}
		}
	})
}

func wrongAdvice(root *cobra.Command, text string) (wrong []error) {
	for _, m := range advisedCommand.FindAllStringSubmatch(text, -1) {
		words := strings.Fields(clauseEnd.Split(m[1], 2)[0])
		if words[0] == "is" {
			continue // This is a sentence about strake.
		}
		computed := func(word string) bool { return strings.Contains(word, "%") }
		if len(words) > 1 && computed(words[1]) && cli.Child(root, words[0]) != nil && cli.Child(root, words[0]).HasSubCommands() {
			continue // The verb is known only at run time.
		}
		if err := checkCommandLine(root, strings.Join(slices.DeleteFunc(words, computed), " ")); err != nil {
			wrong = append(wrong, err)
		}
	}
	for _, m := range advisedFlag.FindAllStringSubmatch(foreignCommand.ReplaceAllString(text, ""), -1) {
		if m[1] != "help" && !anyFlag(root, m[1], m[2] == " flags") {
			wrong = append(wrong, fmt.Errorf("no command has the flag --%s", m[1]))
		}
	}
	return wrong
}

// anyFlag reports whether some command has a flag of a name, or with that name as its first word.
func anyFlag(root *cobra.Command, name string, isPrefix bool) (found bool) {
	cli.EachCommand(root, func(c *cobra.Command) {
		found = found || c.Flag(name) != nil
		if isPrefix {
			c.Flags().VisitAll(func(f *pflag.Flag) { found = found || strings.HasPrefix(f.Name, name+"-") })
		}
	})
	return found
}

// eachString visits the strings in the Go files below a directory, except for those of tests.
func eachString(t *testing.T, dir string, visit func(token.Position, string)) {
	positions := token.NewFileSet()
	must(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.HasSuffix(path, ".pb.go") {
			return err
		}
		file, err := parser.ParseFile(positions, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		joined := map[ast.Node]bool{}
		for node := range ast.Preorder(file) {
			if joined[node] {
				continue
			}
			if text := joinString(node, joined); strings.Contains(text, " ") {
				visit(positions.Position(node.Pos()), text)
			}
		}
		return nil
	}))
}

// joinString returns the text of a literal or a concatenation, with %s for each computed part. It
// adds the parts to joined.
func joinString(node ast.Node, joined map[ast.Node]bool) string {
	if sum, ok := node.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
		joined[sum.X], joined[sum.Y] = true, true
		return joinString(sum.X, joined) + joinString(sum.Y, joined)
	}
	if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING {
		text, _ := strconv.Unquote(literal.Value) // The parser has checked it.
		return text
	}
	return "%s"
}
