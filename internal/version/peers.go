package version

import "strake/internal/errs"

// ErrOldPeer returns the error that refuses a server or client of a release before 0.6.0. The message itself
// names the upgrade, because those releases log errors without their hints.
func ErrOldPeer(kind errs.Kind, peer string) error {
	return errs.New(kind, "", "%s runs a release before 0.6.0, which is refused: if the rest of the cell is upgraded, upgrade it too; "+
		"otherwise upgrade the servers through 0.6.0, or with all their processes stopped", peer).
		WithHint(`see "Upgrade from a release before 0.6.0" in docs/guides/upgrade.md`)
}
