package layout

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"strings"
	"unicode/utf8"

	"strake/internal/errs"
)

// MaxName is the longest part of a name, in characters, each of which is one byte.
const MaxName = 63

// VolumeName is a parsed `[tenant/]volume[@snapshot]`.
type VolumeName struct {
	Tenant, Volume, Snapshot string
}

// String returns the canonical form, which omits the tenant "default".
func (n VolumeName) String() string { return n.In("") }

// In is String for a caller who is confined to the tenant own. Such a caller's names without a
// tenant are its own, so "default" is spelled out for it.
func (n VolumeName) In(own string) string {
	s := n.Volume
	if n.Tenant != "" && (n.Tenant != DefaultTenant || own != "" && own != DefaultTenant) {
		s = n.Tenant + "/" + s
	}
	if n.Snapshot != "" {
		s += "@" + n.Snapshot
	}
	return s
}

// DefaultTenant is the tenant of a name that has none, and DefaultTenantID its number.
const (
	DefaultTenant   = "default"
	DefaultTenantID = TenantID(1)
	// UrgentTenantID belongs to no real tenant. Tail copies and rebuilds of data at risk use it in the background
	// class, so that schedulers can distinguish them from other background work.
	UrgentTenantID = TenantID(1<<32 - 1)
)

// TenantOf returns the number by which schedulers separate a tenant's work. It is a hash of the name (FNV-1a), so
// every client computes the same one. Two tenants collide with a probability of one in four billion, and are then
// scheduled as one. The hash never yields 0, UrgentTenantID or DefaultTenantID.
func TenantOf(name string) TenantID {
	if name == "" || name == DefaultTenant {
		return DefaultTenantID
	}
	h := fnv.New32a()
	_, _ = h.Write([]byte(name)) // it never fails
	return TenantID(h.Sum32()%(1<<32-3)) + DefaultTenantID + 1
}

// DigestDigits is the length of a tag's content digest in hexadecimal. It is longer than any name, so `volume@digest`
// names a tag unambiguously.
const DigestDigits = 64

// IsDigest reports whether the snapshot part of a name is a content digest.
func IsDigest(s string) bool {
	return len(s) == DigestDigits && strings.Trim(s, "0123456789abcdef") == ""
}

// ParseVolumeName parses `[tenant/]volume[@snapshot]`. A tag's content digest may replace the snapshot's name. The
// error says which part was refused and why.
func ParseVolumeName(s string) (VolumeName, error) { return ParseVolumeNameIn("", s) }

// ParseVolumeNameIn is ParseVolumeName for a caller who is confined to the tenant own, if that is not empty.
// The error suggests a valid name if there is a similar one.
func ParseVolumeNameIn(own, s string) (VolumeName, error) {
	n, err := parseVolumeName(own, s)
	if err != nil {
		if valid := SuggestName(s); valid != "" {
			err = fmt.Errorf("%w; a valid name is %s", err, valid)
		}
	}
	return n, err
}

// SuggestName returns a valid `[tenant/]volume[@snapshot]` that resembles s, or "".
func SuggestName(s string) string {
	s = strings.TrimPrefix(strings.TrimSpace(s), "strake://")
	rest, snapshot, hasSnapshot := strings.Cut(s, "@")
	if i := strings.LastIndexByte(s, ':'); !hasSnapshot && i >= 0 && !strings.Contains(s[i:], "/") { // as in a container image's name
		rest, snapshot, hasSnapshot = s[:i], s[i+1:], true
	}
	name := suggestPart(rest)
	if tenant, volume, found := strings.Cut(strings.Trim(rest, "/"), "/"); found && CheckName("", tenant) == nil && !strings.Contains(volume, "/") {
		name = tenant + "/" + suggestPart(volume) // an invalid tenant cannot exist, so it is more likely a model's publisher
	}
	if hasSnapshot {
		name += "@" + suggestPart(snapshot)
	}
	if _, err := parseVolumeName("", name); err != nil {
		return ""
	}
	return name
}

// suggestPart lowers the case of s, and replaces each run of other invalid characters by a hyphen.
func suggestPart(s string) string {
	invalid := func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < '0' || c > '9') && !strings.ContainsRune("._-", c)
	}
	s = strings.TrimLeft(strings.Join(strings.FieldsFunc(strings.ToLower(s), invalid), "-"), "._-")
	return s[:min(len(s), MaxName)]
}

func parseVolumeName(own, s string) (VolumeName, error) {
	n := VolumeName{Tenant: cmp.Or(own, DefaultTenant)}
	rest, snapshot, hasSnapshot := strings.Cut(s, "@")
	tenant, volume, hasTenant := strings.Cut(rest, "/")
	if !hasTenant {
		volume = tenant
	} else {
		if err := CheckName("tenant", tenant); err != nil {
			return VolumeName{}, err
		}
		n.Tenant = tenant
	}
	if strings.Contains(volume, "/") {
		return VolumeName{}, fmt.Errorf("name %q has more than one slash; the form is [tenant/]volume[@snapshot]", s)
	}
	if err := CheckName("volume", volume); err != nil {
		return VolumeName{}, err
	}
	n.Volume = volume
	if hasSnapshot {
		if err := CheckName("snapshot", snapshot); err != nil && !IsDigest(snapshot) {
			return VolumeName{}, err
		}
		n.Snapshot = snapshot
	}
	return n, nil
}

// CheckName checks one part of a name: 1 to 63 characters of [a-z0-9._-], the
// first a letter or digit. what names the part in the error.
func CheckName(what, s string) error {
	switch {
	case s == "":
		return fmt.Errorf("%s name is empty", what)
	case utf8.RuneCountInString(s) > MaxName:
		return fmt.Errorf("%s name has %d characters, at most %d are allowed", what, utf8.RuneCountInString(s), MaxName)
	}
	for i, c := range s {
		letterOrDigit := c >= 'a' && c <= 'z' || c >= '0' && c <= '9'
		if !letterOrDigit && (i == 0 || !strings.ContainsRune("._-", c)) {
			return fmt.Errorf("%s name %q: character %q at position %d is not allowed (a-z, 0-9, and after the first also . _ -)", what, s, c, i+1)
		}
	}
	return nil
}

// CheckCopyName refuses a name without a tenant for a copy of another tenant's data, if the caller is not confined
// to a tenant. Such a name would put the copy into the default tenant, whose users could read it.
func CheckCopyName(callerTenant, sourceTenant, name string) error {
	if callerTenant != "" || sourceTenant == DefaultTenant || sourceTenant == "" || strings.Contains(name, "/") {
		return nil
	}
	return errs.New(errs.InvalidArgument, "", "the source belongs to tenant %s, but the name %s would give the copy to the tenant %s", sourceTenant, name, DefaultTenant).
		WithHint("write %[1]s/%[2]s, or %[3]s/%[2]s if that tenant's users may read it", sourceTenant, name, DefaultTenant)
}
