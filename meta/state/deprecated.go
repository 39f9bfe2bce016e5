package state

// TagByDigest returns the oldest of the tags that TagsByDigest returns.
//
// Deprecated: Use TagsByDigest. Tags that share a version 1 digest may hold different data.
func (v *View) TagByDigest(tenant, volume string, digest []byte) (found Frozen, ok bool) {
	if tags := v.TagsByDigest(tenant, volume, digest); len(tags) > 0 {
		return tags[0], true
	}
	return found, false
}
