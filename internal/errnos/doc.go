// Package errnos relates the operating system's error numbers to the kinds of package errs, which
// is pure and so cannot name them.
package errnos
