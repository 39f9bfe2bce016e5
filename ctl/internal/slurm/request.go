package slurm

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
)

const (
	directive = "#STRAKE"
	// maxHeaderBytes bounds the comments at the top of a script, and so the time to check them.
	maxHeaderBytes = 256 << 10
	maxLineBytes   = 4096 // of a directive
	maxDatasets    = 16
	minScratch     = 16 << 20
	example        = "for example: " + directive + " bandwidth=2GiB/s class=training dataset=imagenet@v1 scratch=500GiB"
)

// Request is what a job's directives ask for.
type Request struct {
	Rate       client.Rate `json:"rate"`
	Class      string      `json:"class,omitempty"`
	Tier       string      `json:"tier,omitempty"`
	Datasets   []string    `json:"datasets,omitempty"` // [tenant/]volume@tag
	NoPrefetch bool        `json:"no_prefetch,omitempty"`
	Scratch    int64       `json:"scratch_bytes,omitempty"` // on each node
}

// ParseRequest reads the directives at the top of a batch script. An error quotes the line.
//
// Slurm passes on only the directives that start in the first column, are in capitals, and come
// before the first line that is neither empty nor a comment. ParseRequest refuses others among
// the leading comments, because the job would silently run without them.
func ParseRequest(script io.Reader) (Request, error) {
	p := parser{seen: map[string]bool{}}
	limited := &io.LimitedReader{R: script, N: maxHeaderBytes + 1}
	lines := bufio.NewReader(limited)
	for number, end := 1, false; !end; number++ {
		line, err := lines.ReadString('\n')
		if end = err != nil; end && err != io.EOF {
			return Request{}, errs.As(err, errs.InvalidArgument, "read the script")
		}
		line = strings.TrimRight(strings.TrimPrefix(line, "\ufeff"), "\r\n")
		if text := strings.TrimSpace(line); text != "" && text[0] != '#' {
			break
		}
		if end && limited.N == 0 {
			return Request{}, errs.New(errs.TooLarge, "", "the script starts with more than %s of comments", layout.SizeText(maxHeaderBytes))
		}
		if err := p.line(number, line); err != nil {
			return Request{}, errs.New(errs.InvalidArgument, "", "line %d, %.200q: %v", number, line, err).WithHint(example)
		}
	}
	if len(p.seen) == 0 {
		return Request{}, errs.New(errs.InvalidArgument, "", "the script has no %s settings before its first command", directive).WithHint(example)
	}
	return p.Request, nil
}

type parser struct {
	Request
	seen     map[string]bool // keys
	indented int             // the first line that starts with a space, where Slurm stops reading
}

func (p *parser) line(number int, line string) error {
	text := strings.TrimSpace(line)
	if p.indented == 0 && line != "" && line[0] != '#' {
		p.indented = number
	}
	settings, ok := strings.CutPrefix(text, directive)
	switch {
	case !ok && strings.HasPrefix(strings.ToUpper(text), directive) && strings.Contains(text, "="):
		return fmt.Errorf("write %s in capitals", directive)
	case !ok:
		return nil
	case p.indented != 0:
		return fmt.Errorf("line %d starts with a space, and Slurm reads no directives from there on", p.indented)
	case len(line) > maxLineBytes:
		return fmt.Errorf("it is longer than %d bytes", maxLineBytes)
	case strings.IndexFunc(settings+" ", unicode.IsSpace) != 0:
		return fmt.Errorf("a space must follow %s", directive)
	}
	settings, comment, _ := strings.Cut(settings, "#")
	if strings.HasSuffix(comment, `\`) {
		return errors.New("the backslash would make the next line part of the comment")
	}
	return p.settings(strings.TrimSuffix(settings, `\`))
}

// keyPattern finds the start of a setting. Its value, such as "2 GiB/s", lasts until the next.
var keyPattern = regexp.MustCompile(` (?:--)?([^ =]+) ?= ?`)

func (p *parser) settings(text string) error {
	text = " " + strings.Join(strings.Fields(text), " ")
	keys, values := keyPattern.FindAllStringSubmatch(text, -1), keyPattern.Split(text, -1)
	if stray := strings.TrimSpace(values[0]); stray != "" {
		return fmt.Errorf("%q is not KEY=VALUE", stray)
	}
	for i, match := range keys {
		key, value := strings.ToLower(match[1]), strings.Trim(values[i+1], `"' ,`)
		if p.seen[key] && key != "dataset" {
			return fmt.Errorf("%s is set twice", key)
		}
		p.seen[key] = true
		if err := p.set(key, value); err != nil {
			return fmt.Errorf("%.64q: %w", key, err)
		}
	}
	return nil
}

func (r *Request) set(key, value string) (err error) {
	lower := strings.ToLower(value)
	switch key {
	case "bandwidth":
		r.Rate.Bytes, err = within(layout.ParseRate, value, 1, qos.MaxBytes)
	case "iops":
		r.Rate.Ops, err = within(layout.ParseOpsRate, value, 1, qos.MaxOps)
	case "scratch":
		r.Scratch, err = within(layout.ParseSize, value, minScratch, layout.MaxVolumeBytes)
		r.Scratch = (r.Scratch + layout.BlockSize - 1) / layout.BlockSize * layout.BlockSize
	case "class":
		r.Class, err = lower, layout.CheckName(key, lower)
	case "tier":
		r.Tier = lower
		_, err = layout.ParseTier(lower)
	case "prefetch":
		r.NoPrefetch = slices.Contains([]string{"no", "false", "off", "0"}, lower)
		if !r.NoPrefetch && !slices.Contains([]string{"yes", "true", "on", "1"}, lower) {
			err = errors.New("must be yes or no")
		}
	case "dataset":
		for name := range strings.SplitSeq(value, ",") {
			if err := r.addDataset(strings.TrimSpace(name)); err != nil {
				return err
			}
		}
	default:
		err = errors.New("unknown key; use bandwidth, iops, class, tier, dataset, prefetch or scratch")
	}
	return err
}

func within(parse func(string) (int64, error), text string, least, most int64) (int64, error) {
	n, err := parse(text)
	if err == nil && (n < least || n > most) {
		err = fmt.Errorf("must be from %d to %d", least, most)
	}
	return n, err
}

func (r *Request) addDataset(name string) error {
	name = strings.TrimSuffix(strings.TrimPrefix(name, "strake://"), "/")
	n, err := layout.ParseVolumeName(name)
	switch {
	case err != nil:
		return err
	case n.Snapshot == "":
		return fmt.Errorf("%q has no tag; name a version, such as %s@v1", name, name)
	case slices.ContainsFunc(r.Datasets, func(other string) bool { return mountName(other) == mountName(name) }):
		return fmt.Errorf("%s is named twice", mountName(name))
	case len(r.Datasets) == maxDatasets:
		return fmt.Errorf("a job can have at most %d", maxDatasets)
	}
	r.Datasets = append(r.Datasets, name)
	return nil
}

// mountName is a dataset's name without its tenant.
func mountName(dataset string) string { return dataset[strings.LastIndex(dataset, "/")+1:] }
