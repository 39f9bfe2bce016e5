package index

import "strings"

// Unix file types, as stored in Value.Mode.
const (
	TypeMask    = 0o170000
	TypeFile    = 0o100000
	TypeDir     = 0o040000
	TypeSymlink = 0o120000
)

// Value is the value of a leaf record. Only the fields of its type are stored.
type Value struct {
	Mode int64 // Unix type and permission bits
	Time int64 // modification time, in Unix seconds

	Offset, Size int64 // where a file's data is, and its length

	First, Files int64 // the range of file numbers at any depth below a directory
	Direct       int64 // how many of those files are in the directory itself

	Target string // a symbolic link's target
}

// Type returns TypeFile, TypeDir or TypeSymlink.
func (v Value) Type() int64 { return v.Mode & TypeMask }

// Append appends the encoded value to p.
func (v Value) Append(p []byte) []byte {
	p = appendNumbers(p, v.Mode, v.Time)
	switch v.Type() {
	case TypeFile:
		return appendNumbers(p, v.Offset, v.Size)
	case TypeDir:
		return appendNumbers(p, v.First, v.Files, v.Direct)
	}
	return append(p, v.Target...)
}

// DecodeValue is the inverse of Append.
func DecodeValue(p []byte) (Value, error) {
	f := fields{rest: p}
	v := Value{Mode: f.number(), Time: f.number()}
	switch v.Type() {
	case TypeFile:
		v.Offset, v.Size = f.number(), f.number()
	case TypeDir:
		v.First, v.Files, v.Direct = f.number(), f.number(), f.number()
	case TypeSymlink:
		v.Target, f.rest = string(f.rest), nil
	default:
		f.bad = true
	}
	if f.bad || len(f.rest) > 0 {
		return Value{}, Damaged("a record is malformed")
	}
	return v, nil
}

// NodeKey returns the key of a directory or symbolic link: its parent's path, a zero
// byte and its base name. The children of a directory therefore have adjacent keys.
// The root's path and key are empty.
func NodeKey(name string) string {
	if i := strings.LastIndexByte(name, '/'); i >= 0 {
		return name[:i] + "\x00" + name[i+1:]
	}
	if name == "" {
		return ""
	}
	return "\x00" + name
}

// NodeName is the inverse of NodeKey.
func NodeName(key string) string {
	return strings.Replace(strings.TrimPrefix(key, "\x00"), "\x00", "/", 1)
}
