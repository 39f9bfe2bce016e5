package mounthelper

import (
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"strake/internal/errs"
)

const synopsis = "mount.strake NAME[@TAG]:/[PATH] DIR [-fnsv] [-o OPTION,...]"

const help = "Usage: " + synopsis + `

mount(8) runs this program for the type strake. The options are ro, mount-timeout=TIME,
and flags of "strake mount" without their dashes, such as cache-names=1s.

  -f  check the options, and mount nothing
  -n  has no effect
  -s  ignore unknown options
  -v  print the strake command`

// defaultTimeout ends an attempt before systemd does, after 90 s, so that the journal gets the cause.
const defaultTimeout = time.Minute

var (
	// valueOptions and switchOptions are the flags of `strake mount` that an fstab line may have.
	valueOptions = []string{"subdir", "cell", "tenant", "credentials", "config", "class", "job", "user", "cache-names", "io-timeout",
		"read-ahead", "rdma", "rdma-device", "rdma-memory", "rdma-pkey"}
	switchOptions = []string{"allow-other", "direct", "read-only", "trusted-fabric", "noexec"}

	// standardOptions maps the options of mount(8) to flags.
	standardOptions = map[string]string{"ro": "--read-only", "rw": "--read-only=false", "exec": "--noexec=false"}

	// ignoredOptions are accepted and have no effect. They are of three kinds:
	//   - options for mount(8) and systemd, such as nofail;
	//   - options that a mount cannot change, such as nosuid. That includes suid and dev, which
	//     mount(8) may pass on although the line does not have them;
	//   - options about access times, which reads never set.
	ignoredOptions = []string{"", "defaults", "auto", "noauto", "nofail", "_netdev", "comment", "users", "nouser", "owner", "group",
		"nosuid", "nodev", "suid", "dev", "async", "dirsync", "default_permissions", "silent", "loud",
		"atime", "noatime", "diratime", "nodiratime", "relatime", "norelatime", "nostrictatime", "lazytime", "nolazytime"}
)

// request is the helper's command line.
type request struct {
	source, dir           string
	fake, sloppy, verbose bool
	help                  bool // if it is set, the rest is incomplete
	timeout               time.Duration
	flags                 []string // for `strake mount`
	warnings              []string
}

func invalid(format string, args ...any) *errs.Error {
	return errs.New(errs.InvalidArgument, "", format, args...)
}

func parse(args []string) (*request, error) {
	r := &request{timeout: defaultTimeout}
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	f.SetOutput(io.Discard)
	f.BoolVarP(&r.fake, "fake", "f", false, "")
	f.BoolVarP(&r.sloppy, "sloppy", "s", false, "")
	f.BoolVarP(&r.verbose, "verbose", "v", false, "")
	f.BoolVarP(&r.help, "help", "h", false, "")
	f.BoolP("no-mtab", "n", false, "") // The helper never writes mtab.
	f.StringP("types", "t", "", "")
	lists := f.StringArrayP("options", "o", nil, "")
	if err := f.Parse(args); err != nil {
		return nil, invalid("%v", err).WithHint(synopsis)
	}
	if r.help {
		return r, nil
	}
	if f.NArg() != 2 {
		return nil, invalid("expected a name and a directory, got %q", f.Args()).WithHint(synopsis)
	}
	r.source, r.dir = f.Arg(0), f.Arg(1)
	options, err := splitOptions(strings.Join(*lists, ","))
	if err != nil {
		return nil, err
	}
	for _, option := range options {
		if err := r.addOption(option); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// splitOptions splits a list at the commas outside double quotes, as mount(8) does, and removes the quotes.
func splitOptions(list string) (options []string, _ error) {
	var option []byte
	quoted := false
	for _, c := range []byte(list + ",") {
		switch {
		case c == '"':
			quoted = !quoted
		case c == ',' && !quoted:
			options = append(options, string(option))
			option = nil
		default:
			option = append(option, c)
		}
	}
	if quoted {
		return nil, invalid("a quote is not closed in the options %s", list)
	}
	return options, nil
}

func (r *request) addOption(option string) error {
	key, value, hasValue := strings.Cut(option, "=")
	flag := strings.ReplaceAll(key, "_", "-") // Other FUSE file systems write allow_other.
	takesValue, isSwitch := slices.Contains(valueOptions, flag), slices.Contains(switchOptions, flag)
	switch {
	case slices.Contains(ignoredOptions, key) || strings.HasPrefix(strings.ToLower(key), "x-"):
	case key == "user" && !hasValue: // It lets users mount the line.
	case standardOptions[option] != "":
		r.flags = append(r.flags, standardOptions[option])
	case key == "remount":
		return invalid("the options of a mount cannot change").WithHint("unmount it, and mount it again; `strake remount` upgrades its program")
	case flag == "mount-timeout":
		return r.setTimeout(value)
	case takesValue && value == "":
		return invalid("the option %s needs a value", key)
	case takesValue || isSwitch:
		r.flags = append(r.flags, "--"+flag+option[len(key):])
	case r.sloppy:
		r.warnings = append(r.warnings, "the unknown option "+key+" is ignored")
	default:
		return invalid("unknown option %q", key).WithHint(`use ro, mount-timeout, %s; quote a value with commas, as in cell="a:7400,b:7400"`,
			strings.Join(slices.Concat(valueOptions, switchOptions), ", "))
	}
	return nil
}

func (r *request) setTimeout(text string) (err error) {
	r.timeout, err = time.ParseDuration(text)
	if err != nil || r.timeout <= 0 {
		return invalid("mount-timeout=%s: expected a positive time, such as 30s", text)
	}
	return nil
}

// arguments returns the arguments for the strake command.
func (r *request) arguments() []string {
	return slices.Concat([]string{"mount", "--source=" + r.source}, r.flags, []string{"--", r.source, r.dir})
}
