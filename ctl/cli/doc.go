// Package cli is the framework that every strake command is written in. It owns the command
// tree and its help, flag values, configuration, output and errors, progress, signals,
// background daemons and the connection to the cell.
//
// A package of commands exports a function that takes the [App] and returns cobra commands;
// package ctl lists those functions in its [Program]. A command's RunE prints its result
// with [App.Print] and returns a typed error, or one from [Usagef] for wrong usage. Its
// context ends at SIGINT or SIGTERM.
//
// A setting comes from a flag, else from a STRAKE_* variable, else from the configuration
// file, else from its default (config.go).
package cli
