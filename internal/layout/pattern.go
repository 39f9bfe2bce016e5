package layout

import (
	"cmp"
	"fmt"
	"path"
	"strings"
)

// Pattern selects names. In both parts, * stands for any text and ? for one character.
type Pattern struct{ Tenant, Volume string }

// IsPattern reports whether a text has a wildcard, or is TENANT/.
func IsPattern(s string) bool { return strings.ContainsAny(s, "*?") || strings.HasSuffix(s, "/") }

// ParsePattern parses [TENANT/]NAME, or TENANT/ for all names of a tenant.
func ParsePattern(s string) (Pattern, error) {
	p := Pattern{DefaultTenant, s}
	if tenant, volume, ok := strings.Cut(s, "/"); ok {
		p = Pattern{tenant, cmp.Or(volume, "*")}
	}
	letters := strings.NewReplacer("*", "a", "?", "a")
	if CheckName("", letters.Replace(p.Tenant)) != nil || CheckName("", letters.Replace(p.Volume)) != nil {
		return p, fmt.Errorf("%q is not a pattern: write TENANT/ or [TENANT/]NAME, with * for any text and ? for one character", s)
	}
	return p, nil
}

// String omits the default tenant.
func (p Pattern) String() string { return VolumeName{Tenant: p.Tenant, Volume: p.Volume}.String() }

// Matches reports whether the pattern selects a name.
func (p Pattern) Matches(n VolumeName) bool {
	tenant, _ := path.Match(p.Tenant, n.Tenant) // a pattern has no brackets, so it is valid
	volume, _ := path.Match(p.Volume, n.Volume)
	return tenant && volume
}

// Covers is Matches for volumes, and leaves out those that strake creates for itself.
func (p Pattern) Covers(n VolumeName) bool {
	return ReservedFor(n.Volume) == "" && !strings.HasPrefix(n.Volume, BenchmarkPrefix) && p.Matches(n)
}

// BenchmarkPrefix begins the names of the scratch volumes of strake's benchmarks.
const BenchmarkPrefix = "strake-bench."

// Outranks reports whether p is more specific than q: it has more literal characters in the tenant, or else in the name.
func (p Pattern) Outranks(q Pattern) bool {
	literal := func(s string) int { return len(s) - strings.Count(s, "*") - strings.Count(s, "?") }
	return cmp.Or(literal(p.Tenant)-literal(q.Tenant), literal(p.Volume)-literal(q.Volume), strings.Compare(q.String(), p.String())) > 0
}
