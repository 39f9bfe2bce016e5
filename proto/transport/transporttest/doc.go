// Package transporttest is the suite that every transport passes, and a small
// frame server to run it against.
//
// This package is frozen and not for users: released names stay, and new code goes under internal.
package transporttest
