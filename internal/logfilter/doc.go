// Package logfilter selects events and audit entries by time, user and volume.
package logfilter
