package dataset

import (
	"fmt"
	"slices"
	"strings"

	"strake/internal/errs"
)

// maxRefusals is how many refused files an import's error names.
const maxRefusals = 1000

// refusals collects the errors of single files and archives. The import goes on after them and fails at its
// end, so that one pass over the inputs finds them all.
type refusals struct {
	first []error
	count int
}

// add records an error that concerns only the content of one file, and returns nil. It returns any other
// error as it is.
func (r *refusals) add(err error) error {
	if kind := errs.KindOf(err); err == nil || kind != errs.Corrupt && kind != errs.InvalidArgument && kind != errs.TooLarge {
		return err
	}
	r.count++
	if r.count <= maxRefusals {
		r.first = append(r.first, err)
	}
	return nil
}

// err returns the import's error, or nil if nothing was refused.
func (r *refusals) err() error {
	switch r.count {
	case 0:
		return nil
	case 1:
		return r.first[0]
	}
	var lines, hints []string
	for _, err := range r.first {
		lines = append(lines, err.Error())
		if hint := errs.HintOf(err); hint != "" && !slices.Contains(hints, hint) {
			hints = append(hints, hint)
		}
	}
	if more := r.count - len(r.first); more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	return errs.New(errs.KindOf(r.first[0]), "", "%d files are refused:\n  %s", r.count, strings.Join(lines, "\n  ")).
		WithHint("%s", strings.Join(hints, "\n"))
}
