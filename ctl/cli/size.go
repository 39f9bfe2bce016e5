package cli

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
)

// Size is a flag's value in bytes, in any form that layout.ParseSize accepts. It is
// not negative.
type Size int64

// Set implements pflag.Value.
func (s *Size) Set(text string) error {
	n, err := parseSize(text)
	*s = Size(n)
	return err
}

// String implements pflag.Value.
func (s *Size) String() string { return layout.ExactSizeText(int64(*s), 1<<60) }

// Type implements pflag.Value.
func (s *Size) Type() string { return "size" }

// parseSize parses a size; its error has a hint.
func parseSize(text string) (int64, error) {
	n, err := layout.ParseSize(text)
	return n, badValue(err, "use 10G or 10GiB (binary), 10GB (decimal) or plain bytes, less than 8EiB")
}

// badValue adds the kind InvalidArgument and a hint to a parser's error. It returns nil if err is nil.
func badValue(err error, hint string) error {
	if err == nil {
		return nil
	}
	return errs.As(err, errs.InvalidArgument, "").(*errs.Error).WithHint("%s", hint)
}

// WholeBlocks returns a volume's size rounded up to 4 KiB. No other size is rounded.
// A size beyond the largest volume is returned unchanged, for the caller to reject.
func (s Size) WholeBlocks() int64 {
	if s > layout.MaxVolumeBytes {
		return int64(s)
	}
	return layout.Blocks(int64(s)).Bytes()
}

// NoteRounding prints a line if WholeBlocks changes the size.
func (s Size) NoteRounding(w io.Writer) {
	if n := s.WholeBlocks(); n != int64(s) {
		fmt.Fprintf(w, "size rounded up from %d to %d bytes, a multiple of 4 KiB\n", int64(s), n)
	}
}

// Percent is a flag for a whole percentage, with or without a percent sign.
type Percent uint32

// Set implements pflag.Value.
func (p *Percent) Set(text string) error {
	n, err := strconv.ParseUint(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(text), "%")), 10, 32)
	if err != nil || n > 100 {
		return errors.New("expected a whole percentage up to 100, such as 50%")
	}
	*p = Percent(n)
	return nil
}

func (p *Percent) String() string { return strconv.Itoa(int(*p)) }

// Type implements pflag.Value.
func (*Percent) Type() string { return "percent" }
