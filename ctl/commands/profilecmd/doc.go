// Package profilecmd is the command `strake profile`.
package profilecmd
