// Package ctl implements the strake command. Each command is a thin layer over the
// client library or a server's Run function. The package owns the command line, its
// output and its exit codes.
//
// Every command makes these promises, on which the docs and tests rely:
//
// I1. Exit code 0 means success, 1 a refusal or failure with a typed error on stderr, and 2 wrong usage. The
// exception is `strake status`, which exits with 0 if the cell is healthy, 1 if it is degraded, and 2 if it
// is at risk.
//
// I2. With -o json, stdout carries only JSON, and an error is one line on stderr:
// {"error":{"kind":...,"message":...,"hint":...}}.
//
// I3. A command that destroys data says what would be lost and requires --yes.
//
// I4. SIGTERM and SIGINT stop every command gracefully. A daemon then exits with 0.
//
// The folder commands has the commands by subject, and package cli their framework. The other packages of
// ctl are the programs behind them, and import neither.
package ctl
