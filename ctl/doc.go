// Package ctl implements the strake command. Each command is a thin layer over the
// client library or a server's Run function. The package owns the command line, its
// output and its exit codes.
//
// This package is frozen and not for users: released names stay, and new code goes under internal.
//
// What every verb promises (docs and tests rely on it):
//
// I1. Exit code 0: done. 1: refused or failed, with a typed error on stderr.
// 2: wrong usage. `strake status` alone gives 0 healthy, 1 degraded, 2 at risk.
//
// I2. With -o json, stdout carries JSON alone, and an error is one line on stderr:
// {"error":{"kind":...,"message":...,"hint":...}}.
//
// I3. Whatever destroys data says what would be lost and wants --yes.
//
// I4. SIGTERM and SIGINT end every verb in good order; a daemon exits 0 then.
//
// The commands and their framework, cli, are in internal/commands. The other packages of
// internal are the programs behind them, and import no command.
package ctl
