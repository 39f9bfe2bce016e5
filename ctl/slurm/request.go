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
	directive           = "#STRAKE"
	byteOrderMark       = "\ufeff"
	quotesAndSeparators = `"' ,`
	// minBareRate is the least bandwidth without a unit. Slurm's users often mean megabytes by a bare number.
	minBareRate = 64 << 10
	// maxHeaderBytes bounds the comments at the top of a script, and how much of it is checked.
	maxHeaderBytes = 256 << 10
	maxLineBytes   = 4096 // the longest directive line
	maxDatasets    = 16   // limits datasets, and separately file systems
	minScratch     = 16 << 20
	example        = "for example: " + directive + " bandwidth=2GiB/s class=training dataset=imagenet@v1 scratch=500GiB"
)

// Request is what a job's directives ask for.
type Request struct {
	Rate        client.Rate `json:"rate"`
	Checkpoint  int64       `json:"checkpoint_bytes_per_s,omitempty"`
	Class       string      `json:"class,omitempty"`
	Tier        string      `json:"tier,omitempty"`
	Datasets    []string    `json:"datasets,omitempty"`     // [tenant/]volume@tag
	FileSystems []string    `json:"file_systems,omitempty"` // [tenant/]name[@snapshot]
	NoPrefetch  bool        `json:"no_prefetch,omitempty"`
	Scratch     int64       `json:"scratch_bytes,omitempty"` // on each node
}

// ParseRequest reads the directives at the top of a batch script. An error quotes the line.
//
// Slurm passes on only the directives that start in the first column, are in capitals, and come
// before the first line that is neither empty nor a comment. ParseRequest refuses others among
// the leading comments or after them, because the job would silently run without them.
func ParseRequest(script io.Reader) (Request, error) {
	p := parser{seen: map[string]string{}}
	limited := &io.LimitedReader{R: script, N: maxHeaderBytes + 1}
	lines := bufio.NewReader(limited)
	for number, end := 1, false; !end; number++ {
		line, err := lines.ReadString('\n')
		end = err != nil
		if end && err != io.EOF {
			return Request{}, errs.As(err, errs.InvalidArgument, "read the script")
		}
		if number == 1 {
			if err := checkEncoding(line); err != nil {
				return Request{}, err
			}
			line = strings.TrimPrefix(line, byteOrderMark)
		}
		line = strings.TrimRight(line, "\r\n")
		if text := trim(line); p.command == 0 && text != "" && text[0] != '#' {
			p.command = number
		}
		if p.command != 0 && !p.continued && nestedPattern.MatchString(line) {
			break
		}
		if end && limited.N == 0 && p.command == 0 {
			return Request{}, errs.New(errs.TooLarge, "", "the script starts with more than %s of comments", layout.SizeText(maxHeaderBytes))
		}
		if err := p.line(number, line); err != nil {
			return Request{}, errs.New(errs.InvalidArgument, "", "line %d, %.200q: %v", number, line, err).WithHint(example)
		}
	}
	if len(p.seen) == 0 {
		return Request{}, errs.New(errs.InvalidArgument, "", "the script has no %s settings before its first command", directive).WithHint(example)
	}
	if p.Checkpoint > 0 && (p.Rate == client.Rate{} || p.Class == layout.ClassCheckpoint.String()) {
		return Request{}, errs.New(errs.InvalidArgument, "", "checkpoint-bandwidth needs bandwidth or iops in another class").WithHint(example)
	}
	return p.Request, nil
}

// checkEncoding recognizes, by its first line, a file that sbatch refuses or finds no directives in.
func checkEncoding(line string) error {
	switch {
	case strings.HasPrefix(line, "\xff\xfe"), strings.HasPrefix(line, "\xfe\xff"):
		return errs.New(errs.InvalidArgument, "", "the script is in UTF-16").WithHint("save it as UTF-8")
	case strings.HasPrefix(line, byteOrderMark+"#!"):
		return errs.New(errs.InvalidArgument, "", "the script starts with a byte order mark, which sbatch refuses").WithHint("run dos2unix on it")
	case strings.HasPrefix(line, "#!") && strings.HasSuffix(line, "\r\n"): // a file for --bbf may have them
		return errs.New(errs.InvalidArgument, "", "the script has DOS line breaks (CRLF), which sbatch refuses").WithHint("run dos2unix on it")
	case strings.Contains(strings.TrimRight(line, "\r\n"), "\r"):
		return errs.New(errs.InvalidArgument, "", "the script's lines end with CR alone").WithHint("save it with Unix line breaks")
	}
	return nil
}

func trim(line string) string { return strings.TrimSpace(strings.TrimPrefix(line, byteOrderMark)) }

// nestedPattern finds the start of a here-document or of another script, whose directives may be
// those of a job that this one submits.
var nestedPattern = regexp.MustCompile(`<<|#!|"""|'''`)

type parser struct {
	Request
	seen      map[string]string // values by key
	indented  int               // the first line that starts with a space, where Slurm stops reading
	command   int               // the line of the first command
	continued bool              // the previous line is a directive that ends with a backslash
}

func (p *parser) line(number int, line string) error {
	text := trim(line)
	if p.indented == 0 && line != "" && line[0] != '#' {
		p.indented = number
	}
	settings, ok := strings.CutPrefix(text, directive)
	continued := p.continued
	p.continued = false
	switch {
	case !ok && continued && strings.Contains(text, "="):
		return fmt.Errorf("a line that continues a directive must also start with %s", directive)
	case p.command != 0 && ok && strings.Contains(text, "="):
		return fmt.Errorf("line %d is a command, and Slurm reads no directives from there on", p.command)
	case p.command != 0:
		return nil
	case !ok && strings.HasPrefix(strings.ToUpper(text), directive) && strings.Contains(text, "="):
		return fmt.Errorf("write %s in capitals", directive)
	case !ok:
		return nil
	case p.indented != 0:
		return fmt.Errorf("line %d starts with a space or a byte order mark, and Slurm reads no directives from there on", p.indented)
	case len(line) > maxLineBytes:
		return fmt.Errorf("it is longer than %d bytes", maxLineBytes)
	case strings.IndexFunc(settings+" ", unicode.IsSpace) != 0:
		return fmt.Errorf("a space must follow %s", directive)
	}
	settings, comment, _ := strings.Cut(settings, "#")
	if strings.HasSuffix(comment, `\`) {
		return errors.New("the backslash would make the next line part of the comment")
	}
	settings, p.continued = strings.CutSuffix(settings, `\`)
	if p.continued && settings == strings.TrimRightFunc(settings, unicode.IsSpace) {
		return errors.New("put a space before the backslash, or Slurm joins this line and the next without one")
	}
	if strings.ContainsAny(settings, "$`") {
		return errors.New("variables and commands are not expanded in directives")
	}
	return p.settings(settings)
}

// keyPattern finds the start of a setting. Its value, such as "2 GiB/s", lasts until the next.
var keyPattern = regexp.MustCompile(`[ ,](?:--)?([^ ,=]+) ?= ?`)

func (p *parser) settings(text string) error {
	text = " " + strings.Join(strings.Fields(text), " ")
	keys, values := keyPattern.FindAllStringSubmatch(text, -1), keyPattern.Split(text, -1)
	if stray := strings.TrimSpace(values[0]); stray != "" {
		return fmt.Errorf("%q is not KEY=VALUE", stray)
	}
	for i, match := range keys {
		key, value := strings.ToLower(match[1]), strings.Trim(values[i+1], quotesAndSeparators)
		// Each component of a heterogeneous job may repeat a setting.
		if old, ok := p.seen[key]; ok && key != "dataset" && key != "fs" && !strings.EqualFold(old, value) {
			return fmt.Errorf("%s is set twice, to different values; a job has one, also if it is heterogeneous", key)
		}
		if value == "" {
			return fmt.Errorf("%.64q has no value", key)
		}
		p.seen[key] = value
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
		r.Rate.Bytes, err = parseBandwidth(value)
	case "checkpoint-bandwidth":
		r.Checkpoint, err = parseBandwidth(value)
	case "iops":
		r.Rate.Ops, err = within(layout.ParseOpsRate, value, 1, qos.MaxOps)
	case "scratch":
		if r.Scratch, err = layout.ParseSize(value); err == nil && (r.Scratch < minScratch || r.Scratch > layout.MaxVolumeBytes) {
			err = fmt.Errorf("must be from %s to %s, with a unit, as in 500GiB", layout.SizeText(minScratch), layout.SizeText(layout.MaxVolumeBytes))
		}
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
	case "dataset", "fs":
		add := map[string]func(string) error{"dataset": r.addDataset, "fs": r.addFileSystem}[key]
		for _, name := range strings.FieldsFunc(value, func(c rune) bool { return strings.ContainsRune(quotesAndSeparators, c) }) {
			if err := add(name); err != nil {
				return err
			}
		}
	default:
		err = errors.New("unknown key; use bandwidth, iops, checkpoint-bandwidth, class, tier, dataset, fs, prefetch or scratch")
	}
	return err
}

func parseBandwidth(text string) (int64, error) {
	n, err := within(layout.ParseRate, text, 1, qos.MaxBytes)
	if err == nil && n < minBareRate && !strings.ContainsFunc(text, unicode.IsLetter) {
		err = errors.New("give it a unit, as in 2GiB/s")
	}
	return n, err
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
	}
	return addMount(&r.Datasets, name)
}

func (r *Request) addFileSystem(name string) error {
	name = strings.TrimSuffix(strings.TrimPrefix(name, "strakefs://"), "/")
	if _, err := layout.ParseVolumeName(name); err != nil {
		return err
	}
	return addMount(&r.FileSystems, name)
}

func addMount(list *[]string, name string) error {
	switch {
	case slices.Contains(*list, name):
		return nil
	case slices.ContainsFunc(*list, func(other string) bool { return mountName(other) == mountName(name) }):
		return fmt.Errorf("%s is named twice", mountName(name))
	case len(*list) == maxDatasets:
		return fmt.Errorf("a job can have at most %d", maxDatasets)
	}
	*list = append(*list, name)
	return nil
}

// mountName is a dataset's or a file system's name without its tenant.
func mountName(dataset string) string { return dataset[strings.LastIndex(dataset, "/")+1:] }
