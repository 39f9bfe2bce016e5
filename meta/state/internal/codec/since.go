package codec

import (
	"reflect"
	"strconv"
)

// NewestIn returns the highest version of the fields that are set in a value.
func NewestIn(v reflect.Value) (version uint32) {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Field(i); !f.IsZero() {
				version = max(version, SinceField(v.Type().Field(i)), NewestIn(f))
			}
		}
	case reflect.Slice, reflect.Array:
		if !HasMarks(v.Type().Elem()) {
			return 0
		}
		for i := range v.Len() {
			version = max(version, NewestIn(v.Index(i)))
		}
	}
	return version
}

// HasMarks reports whether a type, or any type nested in it, has a field with a since tag.
func HasMarks(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Slice, reflect.Array:
		return HasMarks(t.Elem())
	case reflect.Struct:
		for i := range t.NumField() {
			if f := t.Field(i); SinceField(f) > FirstVersion || HasMarks(f.Type) {
				return true
			}
		}
	}
	return false
}

// SinceField returns the version that added a field.
func SinceField(f reflect.StructField) uint32 {
	n, err := strconv.ParseUint(f.Tag.Get("since"), 10, 32)
	if err != nil {
		return FirstVersion
	}
	return uint32(n)
}
