package pb

import "strake/internal/errs"

// AmbiguousDigest is the error, of kind Conflict, for a version 1 digest that two tags with
// different data share. The metadata service or the client may be the one to find them.
func AmbiguousDigest(a, b *Snapshot) error {
	return errs.New(errs.Conflict, "look up tag", "the version 1 digest is ambiguous: %s@%s and %s@%s both have it and hold different data",
		a.GetVolumeName(), a.GetName(), b.GetVolumeName(), b.GetName()).
		WithHint("open the tag by its name; a new tag gets a version 2 digest, which covers the data itself")
}
