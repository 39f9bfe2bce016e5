package parquet

import (
	"encoding/binary"
	"math/bits"
)

// appendString appends valid UTF-8 as a JSON string. Most of a corpus passes through here, so it
// looks at eight bytes at once, which encoding/json does not.
func appendString(out, text []byte) []byte {
	out = append(out, '"')
	for {
		n := plainPrefix(text)
		out = append(out, text[:n]...)
		if n == len(text) {
			return append(out, '"')
		}
		out, text = appendEscaped(out, text[n]), text[n+1:]
	}
}

// plainPrefix returns how many bytes at the start of text need no escape.
func plainPrefix(text []byte) int {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	n := 0
	for ; n+8 <= len(text); n += 8 {
		// A subtraction sets the high bit of the first ASCII byte that is less than what is subtracted.
		word := binary.LittleEndian.Uint64(text[n:])
		control, quote, backslash := word-ones*' ', (word^(ones*'"'))-ones, (word^(ones*'\\'))-ones
		if found := (control | quote | backslash) &^ word & highBits; found != 0 {
			return n + bits.TrailingZeros64(found)/8
		}
	}
	for n < len(text) && text[n] >= ' ' && text[n] != '"' && text[n] != '\\' {
		n++
	}
	return n
}

func appendEscaped(out []byte, c byte) []byte {
	const hex = "0123456789abcdef"
	switch c {
	case '"', '\\':
		return append(out, '\\', c)
	case '\n':
		return append(out, `\n`...)
	case '\r':
		return append(out, `\r`...)
	case '\t':
		return append(out, `\t`...)
	}
	return append(out, '\\', 'u', '0', '0', hex[c>>4], hex[c&0xf])
}
