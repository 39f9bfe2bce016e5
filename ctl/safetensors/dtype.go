package safetensors

import (
	"encoding/binary"
	"math"
	"slices"
	"sync"
)

// dtype is a type of elements.
type dtype struct {
	code  string // its name in a header
	bytes int64
	// widen converts elements to the bits of float32. It is nil for the types that are never converted.
	widen func(dst []uint32, src []byte)
	// narrow converts the bits of float32 to elements. It is nil for the types that are no target of a conversion.
	narrow func(dst []byte, src []uint32)
}

// packedFloat4 is the type whose elements hold two values each. A header counts the values.
const packedFloat4 = "F4"

// dtypes has the types that safetensors can hold, by their names in PyTorch.
var dtypes = map[string]*dtype{
	"float64":  {code: "F64", bytes: 8, widen: widenFloat64},
	"float32":  {code: "F32", bytes: 4, widen: widenFloat32, narrow: narrowFloat32},
	"bfloat16": {code: "BF16", bytes: 2, widen: widenBfloat16, narrow: narrowBfloat16},
	"float16":  {code: "F16", bytes: 2, widen: widenByTable(16, float16Value), narrow: narrowFloat16},

	"float8_e5m2":      {code: "F8_E5M2", bytes: 1, widen: widenByTable(8, func(b int) float64 { return float16Value(b << 8) })},
	"float8_e4m3fn":    {code: "F8_E4M3", bytes: 1, widen: widenByTable(8, finite8(3, 7, 0x7f, 0xff))},
	"float8_e4m3fnuz":  {code: "F8_E4M3FNUZ", bytes: 1, widen: widenByTable(8, finite8(3, 8, 0x80))},
	"float8_e5m2fnuz":  {code: "F8_E5M2FNUZ", bytes: 1, widen: widenByTable(8, finite8(2, 16, 0x80))},
	"float8_e8m0fnu":   {code: "F8_E8M0", bytes: 1, widen: widenByTable(8, powerOfTwoValue)},
	"float4_e2m1fn_x2": {code: packedFloat4, bytes: 1}, // PyTorch cannot convert it either.

	"int64": {code: "I64", bytes: 8}, "uint64": {code: "U64", bytes: 8},
	"int32": {code: "I32", bytes: 4}, "uint32": {code: "U32", bytes: 4},
	"int16": {code: "I16", bytes: 2}, "uint16": {code: "U16", bytes: 2},
	"int8": {code: "I8", bytes: 1}, "uint8": {code: "U8", bytes: 1},
	"bool": {code: "BOOL", bytes: 1}, "complex64": {code: "C64", bytes: 8},
}

// convertElements is how many elements are converted at once. They fit the processor's first cache.
const convertElements = 2048

// convert fills dst with the elements of src. Like PyTorch, it goes through float32, so it rounds a float64
// twice on its way to 16 bits.
func convert(dst []byte, to *dtype, src []byte, from *dtype) {
	block := make([]uint32, min(convertElements, int64(len(src))/from.bytes))
	for len(src) > 0 {
		n := min(convertElements, int64(len(src))/from.bytes)
		from.widen(block[:n], src)
		to.narrow(dst, block[:n])
		dst, src = dst[n*to.bytes:], src[n*from.bytes:]
	}
}

// The bits of float32.
const (
	signBit  = 1 << 31
	infinity = 0xff << 23
)

func widenFloat64(dst []uint32, src []byte) {
	for i := range dst {
		dst[i] = math.Float32bits(float32(math.Float64frombits(binary.LittleEndian.Uint64(src[8*i : 8*i+8]))))
	}
}

func widenFloat32(dst []uint32, src []byte) {
	for i := range dst {
		dst[i] = binary.LittleEndian.Uint32(src[4*i : 4*i+4])
	}
}

func widenBfloat16(dst []uint32, src []byte) {
	for i := range dst {
		dst[i] = uint32(binary.LittleEndian.Uint16(src[2*i:2*i+2])) << 16
	}
}

// widenByTable returns the widen function of a type of 8 or 16 bits.
func widenByTable(width int, value func(bits int) float64) func([]uint32, []byte) {
	load := sync.OnceValue(func() *[1 << 16]uint32 {
		var table [1 << 16]uint32
		for bits := range 1 << width {
			table[bits] = math.Float32bits(float32(value(bits)))
		}
		return &table
	})
	return func(dst []uint32, src []byte) {
		table := load()
		if width == 8 {
			for i := range dst {
				dst[i] = table[src[i]]
			}
			return
		}
		for i := range dst {
			dst[i] = table[binary.LittleEndian.Uint16(src[2*i:2*i+2])]
		}
	}
}

// finiteValue decodes a sign, an exponent and a fraction, of width bits in all.
func finiteValue(bits, width, fractionBits, bias int) float64 {
	exponent, fraction := bits&(1<<(width-1)-1)>>fractionBits, bits&(1<<fractionBits-1)
	if exponent > 0 {
		fraction |= 1 << fractionBits
	}
	value := math.Ldexp(float64(fraction), max(exponent, 1)-bias-fractionBits)
	if bits>>(width-1) != 0 {
		return -value
	}
	return value
}

func float16Value(bits int) float64 {
	value := finiteValue(bits, 16, 10, 15)
	switch magnitude := bits & 0x7fff; {
	case magnitude > 0x7c00:
		return math.Copysign(math.NaN(), value)
	case magnitude == 0x7c00:
		return math.Copysign(math.Inf(1), value)
	}
	return value
}

// finite8 returns the decoder of a type of 8 bits that has no infinities.
func finite8(fractionBits, bias int, nans ...int) func(int) float64 {
	return func(bits int) float64 {
		if slices.Contains(nans, bits) {
			return math.NaN()
		}
		return finiteValue(bits, 8, fractionBits, bias)
	}
}

func powerOfTwoValue(bits int) float64 {
	if bits == 0xff {
		return math.NaN()
	}
	return math.Ldexp(1, bits-127)
}

func narrowFloat32(dst []byte, src []uint32) {
	for i, bits := range src {
		binary.LittleEndian.PutUint32(dst[4*i:4*i+4], bits)
	}
}

// narrowBfloat16 rounds to the nearest value, and ties to even. The bits of a NaN differ among PyTorch's
// kernels. This function and the next give those of its portable code.
func narrowBfloat16(dst []byte, src []uint32) {
	for i, bits := range src {
		rounded := (bits + 0x7fff + bits>>16&1) >> 16
		if bits&^signBit > infinity {
			rounded = 0x7fc0
		}
		binary.LittleEndian.PutUint16(dst[2*i:2*i+2], uint16(rounded))
	}
}

func narrowFloat16(dst []byte, src []uint32) {
	const (
		smallestNormal = (127 - 14) << 23
		overflow       = (127 + 16) << 23
		rebias         = (127 - 15) << 23
		oneHalf        = (127 - 1) << 23
	)
	for i, bits := range src {
		magnitude := bits &^ signBit
		rounded := (magnitude - rebias + 0xfff + magnitude>>13&1) >> 13
		switch {
		case magnitude < smallestNormal:
			// The last bit of 0.5 is worth the smallest subnormal, so the addition does the rounding.
			rounded = math.Float32bits(math.Float32frombits(magnitude)+0.5) - oneHalf
		case magnitude > infinity:
			rounded = 0x7e00
		case magnitude >= overflow:
			rounded = 0x7c00
		}
		binary.LittleEndian.PutUint16(dst[2*i:2*i+2], uint16(bits&signBit>>16|rounded))
	}
}
