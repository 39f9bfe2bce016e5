// Package witnesspb holds the generated messages of the Witness service, through which strake's own programs
// report to the audit log. `make generate` writes them.
package witnesspb
