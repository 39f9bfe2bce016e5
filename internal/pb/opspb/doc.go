// Package opspb holds the generated messages of the released services Access and Operations. `make generate` writes them.
// A new subject gets a package of its own.
package opspb
