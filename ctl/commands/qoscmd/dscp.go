package qoscmd

import (
	"fmt"
	"strconv"
	"strings"

	"strake/internal/qos"
)

// dscpValue is a flag that takes a DSCP as a number or by its standard name.
type dscpValue uint8

func (v *dscpValue) String() string { return strconv.Itoa(int(*v)) }

func (*dscpValue) Type() string { return "dscp" }

func (v *dscpValue) Set(text string) error {
	text = strings.ToUpper(strings.TrimSpace(text))
	if named, ok := dscpNames()[text]; ok {
		*v = named
		return nil
	}
	base := 10 // also with leading zeros
	if hex, ok := strings.CutPrefix(text, "0X"); ok {
		text, base = hex, 16
	}
	n, err := strconv.ParseUint(text, base, 8)
	if err != nil || n > qos.MaxDSCP {
		return fmt.Errorf("want a code point from 0 to %d (a type-of-service byte divided by 4), or EF, LE, CS0 to CS7, or AF11 to AF43", qos.MaxDSCP)
	}
	*v = dscpValue(n)
	return nil
}

// dscpNames returns the standard code points: expedited forwarding, lower effort, the class
// selectors and the assured forwarding classes.
func dscpNames() map[string]dscpValue {
	names := map[string]dscpValue{"EF": 46, "LE": 1}
	for class := range dscpValue(8) {
		names[fmt.Sprintf("CS%d", class)] = class << 3
	}
	for class := dscpValue(1); class <= 4; class++ {
		for drop := dscpValue(1); drop <= 3; drop++ {
			names[fmt.Sprintf("AF%d%d", class, drop)] = class<<3 | drop<<1
		}
	}
	return names
}
