// Package support writes support bundles: archives of diagnostics that are safe to hand to others.
//
// Two things keep secrets out. Callers list what to collect, and list nothing that is meant to
// hold a secret. And everything, names and error messages included, passes through a Redactor, which
// catches secrets that have leaked into a log or a setting.
package support
