// Package install tests strake as a user installs it: from the built packages,
// from a git URL, and as a Go dependency. `make test-install` runs it.
//
// The tests commit the working tree to a temporary repository and work outside
// the checkout. They run the installation commands of the guides as written, with git
// configured to map their example URL to that repository.
package install
