// Package console tests the web console of the real binary in headless Chromium. Run it with
// `make test-console`. The build tag chromium keeps the browser's driver out of other builds.
package console
