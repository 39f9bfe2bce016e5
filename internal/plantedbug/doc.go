// Package plantedbug defines deliberate bugs that verify that the tests can find them. They are mistakes that similar
// systems have made, inserted into the product's own code where they would occur. Builds without the tag `planted` have
// none: Is then returns a constant false, and the compiler drops the bug.
//
// To plant another bug, add it to the list in bugs.go, write `if plantedbug.Is(plantedbug.YourBug) { … }` where it
// belongs, in one shipped package, and run `make test-the-tester`. Nothing else depends on the list. The seeded
// cluster's checkers must not know about any specific bug.
//
// At most one bug is planted at a time, before anything runs.
package plantedbug
