package parquet

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"unicode/utf8"

	pq "github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// maxDecimalDigits bounds a decimal's scale and size. Arrow's largest decimals have 76 digits.
const maxDecimalDigits = 1000

// A form appends a value as JSON.
type form func(out []byte, v pq.Value) ([]byte, error)

// formOf returns the form of a leaf's values, or nil if they are binary.
func formOf(t pq.Type, e *format.SchemaElement) (form, error) {
	logical := e.LogicalType.Value
	if logical == nil && t.LogicalType() != nil { // parquet-go translates the annotations of old writers.
		logical = t.LogicalType().Value
	}
	if _, isNull := e.LogicalType.Value.(*format.NullType); isNull {
		return refuseValue, nil
	}
	// parquet-go derives a type from the annotation, even if that does not fit what is stored.
	kind := pq.Kind(e.Type.V)
	if t.Kind() != kind || kind == pq.FixedLenByteArray && t.Length() != int(e.TypeLength.V) {
		return nil, unsupported("the type %v, stored as %v, is not supported", t, e.Type.V)
	}
	switch logical := logical.(type) {
	case *format.StringType, *format.EnumType, *format.JsonType:
		return appendText, nil
	case *format.UUIDType:
		return appendUUID, nil
	case *format.DateType:
		return appendDate, nil
	case *format.TimeType:
		return timeForm(logical.Unit, timeOfDay)
	case *format.TimestampType:
		return timeForm(logical.Unit, timestamp(logical.IsAdjustedToUTC))
	case *format.DecimalType:
		return decimalForm(int(logical.Scale))
	case *format.IntType:
		if !logical.IsSigned {
			return appendUnsigned, nil
		}
	case *format.Float16Type:
		if kind == pq.FixedLenByteArray && t.Length() == 2 {
			return appendFloat16, nil
		}
	}
	return physicalForm(kind), nil
}

func physicalForm(kind pq.Kind) form {
	switch kind {
	case pq.Boolean:
		return func(out []byte, v pq.Value) ([]byte, error) { return strconv.AppendBool(out, v.Boolean()), nil }
	case pq.Int32, pq.Int64:
		return func(out []byte, v pq.Value) ([]byte, error) { return strconv.AppendInt(out, integer(v), 10), nil }
	case pq.Int96:
		return appendInt96
	case pq.Float:
		return func(out []byte, v pq.Value) ([]byte, error) { return appendFloat(out, float64(v.Float())), nil }
	case pq.Double:
		return func(out []byte, v pq.Value) ([]byte, error) { return appendFloat(out, v.Double()), nil }
	}
	return nil
}

func refuseValue([]byte, pq.Value) ([]byte, error) {
	return nil, damaged("a column of the null type has a value")
}

// integer returns a signed value of 32 or 64 bits.
func integer(v pq.Value) int64 {
	if v.Kind() == pq.Int32 {
		return int64(v.Int32())
	}
	return v.Int64()
}

func appendUnsigned(out []byte, v pq.Value) ([]byte, error) {
	if v.Kind() == pq.Int32 {
		return strconv.AppendUint(out, uint64(v.Uint32()), 10), nil
	}
	return strconv.AppendUint(out, v.Uint64(), 10), nil
}

func appendText(out []byte, v pq.Value) ([]byte, error) {
	if !utf8.Valid(v.ByteArray()) {
		return nil, unsupported("a string is not valid UTF-8")
	}
	return appendString(out, v.ByteArray()), nil
}

func appendUUID(out []byte, v pq.Value) ([]byte, error) {
	b := v.ByteArray()
	return fmt.Appendf(out, `"%x-%x-%x-%x-%x"`, b[:4], b[4:6], b[6:8], b[8:10], b[10:]), nil
}

// appendFloat writes a point or an exponent in every number, so that readers do not take it for an integer.
func appendFloat(out []byte, f float64) []byte {
	switch size := math.Abs(f); {
	case math.IsNaN(f):
		return append(out, `"NaN"`...)
	case math.IsInf(f, 1):
		return append(out, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(out, `"-Infinity"`...)
	case size != 0 && (size < 1e-4 || size >= 1e16):
		return strconv.AppendFloat(out, f, 'e', -1, 64)
	case f == math.Trunc(f):
		return append(strconv.AppendFloat(out, f, 'f', -1, 64), ".0"...)
	}
	return strconv.AppendFloat(out, f, 'f', -1, 64)
}

func appendFloat16(out []byte, v pq.Value) ([]byte, error) {
	bits := binary.LittleEndian.Uint16(v.ByteArray())
	exponent, fraction := int(bits>>10&0x1f), float64(bits&0x3ff)
	var f float64
	switch {
	case exponent == 0:
		f = math.Ldexp(fraction, -24)
	case exponent < 0x1f:
		f = math.Ldexp(0x400+fraction, exponent-25)
	case fraction == 0:
		f = math.Inf(1)
	default:
		f = math.NaN()
	}
	return appendFloat(out, math.Copysign(f, float64(int16(bits)))), nil
}

func decimalForm(scale int) (form, error) {
	if scale < 0 || scale > maxDecimalDigits {
		return nil, unsupported("decimals with a scale of %d are not supported", scale)
	}
	return func(out []byte, v pq.Value) ([]byte, error) {
		unscaled := big.NewInt(integer(v))
		if v.Kind() == pq.ByteArray || v.Kind() == pq.FixedLenByteArray {
			b := v.ByteArray() // big-endian, in two's complement
			if len(b) == 0 || len(b) > maxDecimalDigits {
				return nil, damaged("a decimal has %d bytes", len(b))
			}
			unscaled.SetBytes(b)
			if b[0] >= 0x80 {
				unscaled.Sub(unscaled, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
			}
		}
		return appendDecimal(out, unscaled, scale), nil
	}, nil
}

func appendDecimal(out []byte, unscaled *big.Int, scale int) []byte {
	digits, isNegative := strings.CutPrefix(unscaled.String(), "-")
	digits = strings.Repeat("0", max(0, scale+1-len(digits))) + digits
	out = append(out, '"')
	if isNegative {
		out = append(out, '-')
	}
	point := len(digits) - scale
	out = append(out, digits[:point]...)
	if scale > 0 {
		out = append(append(out, '.'), digits[point:]...)
	}
	return append(out, '"')
}
