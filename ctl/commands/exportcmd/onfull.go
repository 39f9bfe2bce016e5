package exportcmd

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"
)

// onFull is the value of --on-full. It stays empty unless the flag is given, so that a resumed
// device keeps its setting.
type onFull string

func onFullFlag(c *cobra.Command, to *string) {
	c.Flags().Var((*onFull)(to), "on-full", "what writes do when the cell is full or a quota is used up (default: wait)")
}

func (o *onFull) String() string { return string(*o) }
func (o *onFull) Type() string   { return "wait|fail" }

func (o *onFull) Set(text string) error {
	text = strings.ToLower(strings.TrimSpace(text))
	if text != "wait" && text != "fail" {
		return errors.New("expected wait or fail")
	}
	*o = onFull(text)
	return nil
}
