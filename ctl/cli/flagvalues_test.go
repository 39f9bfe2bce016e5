package cli

import (
	"testing"

	"github.com/spf13/pflag"
)

func TestLeadingZerosAreDecimal(t *testing.T) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.Int("int", 0, "")
	flags.Int32("int32", 0, "")
	flags.Int64("int64", 0, "")
	flags.Int64("limit-iops", 0, "")
	flags.Uint("uint", 0, "")
	flags.Uint16("uint16", 0, "")
	flags.Uint64("uint64", 0, "")
	help := flags.FlagUsages()
	flags.VisitAll(acceptSpellings)
	if got := flags.FlagUsages(); got != help {
		t.Errorf("the help changed from\n%sto\n%s", help, got)
	}
	flags.VisitAll(func(f *pflag.Flag) {
		for text, want := range map[string]string{"001000": "1000", "09": "9", "0_10": "10", "000": "0", "0": "0", "100": "100", "0x10": "16"} {
			if err := f.Value.Set(text); err != nil || f.Value.String() != want {
				t.Errorf("--%s %s is %s, %v; want %s", f.Name, text, f.Value, err, want)
			}
		}
	})
	if err := flags.Set("int", "-010"); err != nil || flags.Lookup("int").Value.String() != "-10" {
		t.Errorf("-010 is %s, %v", flags.Lookup("int").Value, err)
	}
	if n, err := parseSize("010K"); err != nil || n != 10<<10 {
		t.Errorf("010K is %d, %v", n, err)
	}
}
