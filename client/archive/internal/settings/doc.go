// Package settings records in a manifest how the volume, its tenant and its policy were set up, so that a restore can repeat that.
package settings
