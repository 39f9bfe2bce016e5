package release

import "regexp"

var (
	internal  = regexp.MustCompile(`/internal(/|$)`)
	harness   = regexp.MustCompile(`^strake/(e2e|client/simclient)(/|$)`)
	forwarder = regexp.MustCompile(`^strake/e2e/(bench|cluster|workload)$`)
)

// Promised reports whether releases keep the exported names of the package with this
// import path. They keep all but those of internal packages and test harnesses.
func Promised(path string) bool {
	return !internal.MatchString(path) && (!harness.MatchString(path) || forwarder.MatchString(path))
}
