// Package cacmd has the commands for certificates: ca, login and server join.
package cacmd
