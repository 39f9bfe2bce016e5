package kv

import "encoding/binary"

// Entry is a key with its value, or a deletion.
type Entry struct {
	Key, Value string
	Deleted    bool
}

// Append appends the encoded entry to b.
func (e Entry) Append(b []byte) []byte {
	b = append(binary.AppendUvarint(b, uint64(len(e.Key))), e.Key...)
	if e.Deleted {
		return append(b, 0)
	}
	return append(binary.AppendUvarint(b, uint64(len(e.Value))+1), e.Value...)
}

// Next returns the first entry of s and its length, which is 0 if s does not begin with a whole entry.
func Next(s string) (e Entry, n int) {
	length, at := uvarint(s, 0)
	if at == 0 || length > len(s)-at {
		return Entry{}, 0
	}
	e.Key = s[at : at+length]
	length, at = uvarint(s, at+length)
	if at == 0 || length-1 > len(s)-at {
		return Entry{}, 0
	}
	if length == 0 {
		e.Deleted = true
		return e, at
	}
	e.Value = s[at : at+length-1]
	return e, at + length - 1
}

// uvarint reads a number below 2^21 at an offset. It returns the offset after it, or 0.
func uvarint(s string, at int) (n, end int) {
	for shift := 0; at < len(s) && shift <= 14; at, shift = at+1, shift+7 {
		n |= int(s[at]&0x7f) << shift
		if s[at] < 0x80 {
			return n, at + 1
		}
	}
	return 0, 0
}
