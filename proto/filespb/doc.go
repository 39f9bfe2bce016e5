// Package filespb holds the generated messages and services of file systems. `make generate` writes them.
package filespb
