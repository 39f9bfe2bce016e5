// Package transporttest is the suite that every transport passes, and a small
// frame server to run it against.
//
// This package is frozen and not for users. Its released names are kept for compatibility, but new code
// belongs in an internal package.
package transporttest
