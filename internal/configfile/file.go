package configfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/BurntSushi/toml"

	"strake/internal/errs"
	"strake/internal/textfile"
)

// DefaultPath is the file that is read unless another is named. It need not exist.
const DefaultPath = "/etc/strake/strake.toml"

// maxConfigBytes limits a configuration file, so that a wrong path such as a device or a log cannot use up the memory.
const maxConfigBytes = 1 << 20

// Values are a configuration file: the global keys, and one table per daemon.
type Values struct {
	Cell          any            `toml:"cell"` // a string or a list of addresses
	Class         string         `toml:"class"`
	Tenant        string         `toml:"tenant"`
	Credentials   string         `toml:"credentials"`
	TrustedFabric any            `toml:"trusted-fabric"`
	RDMA          any            `toml:"rdma"`
	RDMADevice    any            `toml:"rdma-device"`
	RDMAMemory    any            `toml:"rdma-memory"`
	RDMAPKey      any            `toml:"rdma-pkey"`
	Meta          map[string]any `toml:"meta"`
	Chunkd        map[string]any `toml:"chunkd"`
	Agent         map[string]any `toml:"agent"`
	Dev           map[string]any `toml:"dev"`
}

// Section returns a daemon's table.
func (f Values) Section(name string) map[string]any {
	return map[string]map[string]any{"meta": f.Meta, "chunkd": f.Chunkd, "agent": f.Agent, "dev": f.Dev}[name]
}

// Decode returns a file's values, and the unrecognized keys outside the daemons' tables.
func Decode(text string) (values Values, unknown []string, err error) {
	meta, err := toml.Decode(text, &values)
	if syntax := (toml.ParseError{}); errors.As(err, &syntax) {
		return values, nil, errs.As(err, errs.InvalidArgument, "").(*errs.Error).
			WithHint(`the file is TOML in UTF-8; text, sizes and durations need straight quotes: capacity = "10G"`)
	}
	for _, k := range meta.Undecoded() {
		unknown = append(unknown, k.String())
	}
	return values, unknown, err
}

// Read returns the PlainText of a file that is shorter than maxConfigBytes.
func Read(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	raw, err := io.ReadAll(io.LimitReader(f, maxConfigBytes))
	if err != nil {
		return "", err
	}
	if len(raw) == maxConfigBytes {
		return "", errs.New(errs.InvalidArgument, "", "it has 1 MiB or more, which is too large for a configuration file").
			WithHint("check the path in --config or STRAKE_CONFIG")
	}
	return PlainText(raw), nil
}

// PlainText returns a file as UTF-8 with LF line ends and no byte order mark, however an
// editor saved it.
func PlainText(raw []byte) string {
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(textfile.Decode(raw)))
}

// Texts returns a TOML value, or each item of a list, in the text form that flags accept.
func Texts(value any) (out []string) {
	switch v := value.(type) {
	case nil:
	case []any:
		for _, item := range v {
			out = append(out, Texts(item)...)
		}
	case float64:
		out = append(out, strconv.FormatFloat(v, 'f', -1, 64))
	default:
		out = append(out, strings.TrimSpace(fmt.Sprint(v)))
	}
	return out
}

// VariableText returns a variable's value without surrounding space and quotes, which
// environment files leave in place.
func VariableText(value string) string {
	value = strings.TrimSpace(value)
	if n := len(value); n >= 2 && value[0] == value[n-1] && (value[0] == '"' || value[0] == '\'') {
		return value[1 : n-1]
	}
	return value
}
