package codec

import (
	"errors"

	"github.com/fxamacker/cbor/v2"

	"strake/internal/errs"
)

// NewerProgram is the hint for data that a later version wrote.
const NewerProgram = "a newer version of strake wrote this: run that version or a later one on this server"

// DecodeError wraps a decoding error. Its kind is Version for an unknown field, and Corrupt otherwise.
func DecodeError(err error, op string) error {
	if _, ok := errors.AsType[*cbor.UnknownFieldError](err); ok {
		return errs.As(err, errs.Version, "%s", op).(*errs.Error).WithHint(NewerProgram)
	}
	return errs.As(err, errs.Corrupt, "%s", op)
}

// Marshal encodes a value as deterministic CBOR.
func Marshal(v any) ([]byte, error) { return must(encMode, errEnc).Marshal(v) }

// Unmarshal decodes CBOR strictly: unknown fields and duplicate keys are errors.
func Unmarshal(b []byte, to any) error { return must(decMode, errDec).Unmarshal(b, to) }

// The CBOR modes are immutable.
var (
	encMode, errEnc = cbor.CoreDetEncOptions().EncMode()
	decMode, errDec = cbor.DecOptions{
		DupMapKey:         cbor.DupMapKeyEnforcedAPF,
		IndefLength:       cbor.IndefLengthForbidden,
		TagsMd:            cbor.TagsForbidden,
		ExtraReturnErrors: cbor.ExtraDecErrorUnknownField,
		MaxArrayElements:  1 << 16,
		MaxMapPairs:       64,
		MaxNestedLevels:   8,
	}.DecMode()
)

func must[T any](mode T, err error) T {
	if err != nil {
		panic(err)
	}
	return mode
}

// FirstVersion is the version of the commands that predate versioning.
const FirstVersion = 1
