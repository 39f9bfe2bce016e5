package logfilter

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

// Filter selects what matches all of its fields that are set.
type Filter struct {
	Since, Until time.Time
	User         string // ROLE/NAME, or NAME in any role
	Volume       string // TENANT/VOLUME
}

// Matches reports whether the filter selects what a user did to some volumes.
func (f Filter) Matches(at time.Time, user string, volumes ...string) bool {
	return !at.Before(f.Since) && (f.Until.IsZero() || !at.After(f.Until)) &&
		(f.User == "" || f.User == user || strings.HasSuffix(user, "/"+f.User)) &&
		(f.Volume == "" || slices.Contains(volumes, f.Volume))
}

// MatchesEntry is Matches for an audit entry with its arguments and its error.
func (f Filter) MatchesEntry(at time.Time, caller, arguments, failure string) bool {
	var volumes []string
	if f.Volume != "" {
		volumes = VolumesIn(arguments)
	}
	if f.Matches(at, caller, volumes...) {
		return true
	}
	return f.User != "" && slices.ContainsFunc(usersIn(arguments, failure), func(user string) bool { return f.Matches(at, user, volumes...) })
}

var refusedCertificate = regexp.MustCompile(`the certificate of (\w+/[\w.-]+)`)

// usersIn returns the users for whom a call was made, although they are not its caller: a user who logs in,
// the client of a gateway, and the holder of a certificate that is revoked or has expired.
func usersIn(arguments, failure string) (users []string) {
	var roles []string
	for _, match := range argument.FindAllStringSubmatch(arguments, -1) {
		switch key, value := match[1], match[2]; key {
		case "user":
			users = append(users, value)
		case "roles":
			roles = strings.Split(value, ",")
		case "name":
			for _, role := range roles {
				users = append(users, role+"/"+value)
			}
		}
	}
	if match := refusedCertificate.FindStringSubmatch(failure); match != nil {
		users = append(users, match[1])
	}
	return users
}

var argument = regexp.MustCompile(`(\w+)=("(?:[^"\\]|\\.)*"|\S*)`)

// VolumesIn returns the volumes that the arguments of an audit entry name. A volume follows its tenant, and
// a name after a volume is that of a snapshot.
func VolumesIn(arguments string) (volumes []string) {
	var tenant, previous string
	for _, match := range argument.FindAllStringSubmatch(arguments, -1) {
		switch key, value := match[1], match[2]; {
		case key == "tenant" || key == "to_tenant":
			tenant = value
		case key == "volume_name" || key == "volumes":
			volumes = append(volumes, strings.Split(value, ",")...)
		case tenant == "":
		case key == "volume" || key == "to_name" || key == "new_name" || key == "name" && previous != "volume":
			volumes = append(volumes, tenant+"/"+value)
		}
		previous = match[1]
	}
	return volumes
}
