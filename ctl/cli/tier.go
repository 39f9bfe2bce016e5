package cli

import "strake/internal/layout"

// Tier is a flag whose value is hot or warm.
type Tier layout.Tier

func (t *Tier) String() string { return layout.Tier(*t).String() }

// Type implements pflag.Value.
func (*Tier) Type() string { return "tier" }

// Set implements pflag.Value.
func (t *Tier) Set(name string) error {
	tier, err := layout.ParseTier(name)
	*t = Tier(tier)
	return err
}
