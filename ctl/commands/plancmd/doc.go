// Package plancmd is `strake plan`: it turns flags into a capacity.Cell, and prints the estimates.
package plancmd
