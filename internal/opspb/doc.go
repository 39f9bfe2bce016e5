// Package opspb holds the generated messages of the Operations service. `make generate` writes them.
package opspb
