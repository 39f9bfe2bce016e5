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

// exportList names the exports of an NBD server: those of the command line, and those in a file.
type exportList struct {
	app   *app
	cell  *client.Cell
	fixed []string
	file  string // may be empty
	log   *slog.Logger

	invalid []error // the words of the file that were no names at the last read
}

// read returns the names. It skips an invalid one in the file, and logs that once.
func (l *exportList) read() ([]string, error) {
	words, err := l.words()
	if err != nil {
		return nil, err
	}
	names, known := slices.Clone(l.fixed), map[string]bool{}
	for _, err := range l.invalid {
		known[err.Error()] = true
	}
	l.invalid = nil
	for _, word := range words {
		name, err := exportNames([]string{word})
		if err == nil {
			names = append(names, name...)
			continue
		}
		err = errs.Wrap(err, "read %s", l.file)
		if !known[err.Error()] {
			l.log.Warn("skipping an invalid export", "err", err)
		}
		l.invalid = append(l.invalid, err)
	}
	return shortNames(l.cell, names), nil
}

// words returns what the file lists: one or more names on each line, and # begins a comment.
func (l *exportList) words() (words []string, _ error) {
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
		words = append(words, strings.Fields(line)...)
	}
	return words, nil
}
