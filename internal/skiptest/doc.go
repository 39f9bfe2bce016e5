// Package skiptest is the only way in which a test skips, so that a green run has checked what it
// claims to.
package skiptest
