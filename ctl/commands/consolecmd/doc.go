// Package consolecmd is the command `strake console`.
package consolecmd
