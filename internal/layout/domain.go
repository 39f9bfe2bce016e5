package layout

import "strings"

// CleanDomain returns the form in which the paths of failure domains are compared: in lower case, without
// spaces around the parts, and without slashes at the ends. A typing error would otherwise split a rack in two.
func CleanDomain(path string) string {
	path = strings.ToLower(strings.Trim(path, "/ \t\r\n"))
	if !strings.ContainsAny(path, " \t") {
		return path
	}
	parts := strings.Split(path, "/")
	for i, part := range parts {
		parts[i] = strings.TrimSpace(part)
	}
	return strings.Join(parts, "/")
}
