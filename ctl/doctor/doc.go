// Package doctor checks whether a machine is fit to run strake's daemons, and says how to
// fix what is not. [WriteBundle] collects diagnostics for support.
//
// A check only reads: /proc, /sys, credentials, and the cell's status. It writes no file, loads no
// module, binds no port and renews no certificate. It needs no privilege and no cell. What it
// cannot see becomes a finding with the status Unchecked.
//
// The machine is reached through Machine, so that tests can describe hardware as a directory
// tree. The cell is asked once, by AskCell; the checks judge its answers.
package doctor
