package exportcmd

import (
	"cmp"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"

	"strake/client"
	"strake/internal/errs"
)

const maxExportsText = 1 << 20

// exportList supplies the names of an NBD server's exports, from the command line and from a file.
type exportList struct {
	app   *app
	cell  *client.Cell
	fixed []string
	file  string // may be empty
	log   *slog.Logger

	invalid []error // the lines of the file that were skipped at the last read
}

// read returns the names. If a line of the file has an invalid name, read logs it once and skips the whole
// line, because its other words may not be meant as names.
func (l *exportList) read() ([]string, error) {
	lines, err := l.lines()
	if err != nil {
		return nil, err
	}
	names, known := slices.Clone(l.fixed), map[string]bool{}
	for _, err := range l.invalid {
		known[err.Error()] = true
	}
	l.invalid = nil
	for _, words := range lines {
		listed, err := exportNames(words)
		if err == nil {
			names = append(names, listed...)
			continue
		}
		err = errs.Wrap(err, "read %s", l.file)
		if !known[err.Error()] {
			l.log.Warn("skipping a line with an invalid export", "err", err)
		}
		l.invalid = append(l.invalid, err)
	}
	return shortNames(l.cell, names), nil
}

// lines returns the words on each line of the file. # begins a comment.
func (l *exportList) lines() (lines [][]string, _ error) {
	if l.file == "" {
		return nil, nil
	}
	f, err := os.Open(l.file)
	if err != nil {
		return nil, errs.As(err, errs.NotFound, "read --exports")
	}
	defer f.Close()
	text, err := l.app.ReadText(f, "", maxExportsText)
	if err != nil || len(text) >= maxExportsText {
		return nil, errs.As(cmp.Or(err, errors.New("it has 1 MiB or more")), errs.InvalidArgument, "read %s", l.file)
	}
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		lines = append(lines, strings.Fields(line))
	}
	return lines, nil
}
