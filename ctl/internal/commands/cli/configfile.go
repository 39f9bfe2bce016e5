package cli

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/BurntSushi/toml"

	"strake/internal/errs"
)

// maxConfigBytes limits a configuration file, so that a wrong path such as a device or a log cannot use up the memory.
const maxConfigBytes = 1 << 20

// fileValues are a configuration file: the global keys, and one table per daemon.
type fileValues struct {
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

func (f fileValues) section(name string) map[string]any {
	return map[string]map[string]any{"meta": f.Meta, "chunkd": f.Chunkd, "agent": f.Agent, "dev": f.Dev}[name]
}

// decodeConfig returns a file's values, and the keys outside the daemons' tables that
// mean nothing.
func decodeConfig(text string) (values fileValues, unknown []string, err error) {
	meta, err := toml.Decode(text, &values)
	if syntax := (toml.ParseError{}); errors.As(err, &syntax) {
		return values, nil, badValue(err, `the file is TOML in UTF-8; text, sizes and durations need straight quotes: capacity = "10G"`)
	}
	for _, k := range meta.Undecoded() {
		unknown = append(unknown, k.String())
	}
	return values, unknown, err
}

// readSmallFile returns the content of a file that is shorter than maxConfigBytes.
func readSmallFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	raw, err := io.ReadAll(io.LimitReader(f, maxConfigBytes))
	if err != nil {
		return nil, err
	}
	if len(raw) == maxConfigBytes {
		return nil, errs.New(errs.InvalidArgument, "", "it has 1 MiB or more, which is too large for a configuration file").
			WithHint("check the path in --config or STRAKE_CONFIG")
	}
	return raw, nil
}

// plainText returns a file as UTF-8 with LF line ends and no byte order mark, however an
// editor saved it. Windows tools write UTF-16 with a byte order mark.
func plainText(raw []byte) string {
	text := string(raw)
	for mark, order := range map[string]binary.ByteOrder{"\xff\xfe": binary.LittleEndian, "\xfe\xff": binary.BigEndian} {
		if bytes.HasPrefix(raw, []byte(mark)) && len(raw)%2 == 0 {
			units := make([]uint16, len(raw)/2)
			for i := range units {
				units[i] = order.Uint16(raw[2*i:])
			}
			text = string(utf16.Decode(units))
		}
	}
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(strings.TrimPrefix(text, "\ufeff"))
}

// texts returns a TOML value, or each item of a list, as flags take it.
func texts(value any) (out []string) {
	switch v := value.(type) {
	case nil:
	case []any:
		for _, item := range v {
			out = append(out, texts(item)...)
		}
	case float64:
		out = append(out, strconv.FormatFloat(v, 'f', -1, 64))
	default:
		out = append(out, strings.TrimSpace(fmt.Sprint(v)))
	}
	return out
}

// variableText returns a variable's value without surrounding space and quotes, which
// environment files leave in place.
func variableText(value string) string {
	value = strings.TrimSpace(value)
	if n := len(value); n >= 2 && value[0] == value[n-1] && (value[0] == '"' || value[0] == '\'') {
		return value[1 : n-1]
	}
	return value
}

// A process that stands in for another must start with that one's configuration, whatever has become of the file since.
const (
	inheritedVariable = "STRAKE_INHERITED_CONFIG"
	// inheritedMark comes before the content, which may be empty.
	inheritedMark = "file:"
	// maxInherited is well below the kernel's limit for one variable. A larger file is read again.
	maxInherited = 64 << 10
)

// configText returns the content that this process has inherited, or else that of the file.
func configText(path string, getenv func(string) string) (string, error) {
	if text, isInherited := strings.CutPrefix(getenv(inheritedVariable), inheritedMark); isInherited {
		return text, nil
	}
	raw, err := readSmallFile(path)
	return plainText(raw), err
}

// PassConfigOn returns the variables that give a child this process's configuration. Other children read the file.
func (a *App) PassConfigOn() []string {
	_ = os.Unsetenv(inheritedVariable) // It cannot fail for this name.
	if len(a.Config.text) > maxInherited || strings.ContainsRune(a.Config.text, 0) {
		return nil
	}
	return []string{inheritedVariable + "=" + inheritedMark + a.Config.text}
}
