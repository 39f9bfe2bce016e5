package layout

import (
	"fmt"
	"strings"

	"strake/internal/errs"
)

// Tier is a group of devices of similar speed. A volume's shards are on the devices of its
// tier. The numbers are stored, and never change.
type Tier uint8

// The tiers.
const (
	Hot  Tier = 0
	Warm Tier = 1
)

// Tiers lists all tiers.
var Tiers = [...]Tier{Hot, Warm}

// Valid reports whether t is one of Tiers.
func (t Tier) Valid() bool { return t <= Warm }

// String returns the tier's name.
func (t Tier) String() string {
	if !t.Valid() {
		return fmt.Sprintf("tier-%d", uint8(t))
	}
	return [...]string{"hot", "warm"}[t]
}

// ParseTier reads a tier's name in any letter case. The empty name is Hot. Error:
// InvalidArgument.
func ParseTier(name string) (Tier, error) {
	switch strings.ToLower(strings.TrimSpace(name)) {
	case "", "hot":
		return Hot, nil
	case "warm":
		return Warm, nil
	}
	return 0, errs.New(errs.InvalidArgument, "", "unknown tier %q", name).
		WithHint("use hot or warm; to move data to object storage: strake archive create --help")
}
