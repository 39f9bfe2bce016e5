// Package settings records the settings of a volume, its tenant and its policy in a manifest, so that a restore can
// reapply them.
package settings
