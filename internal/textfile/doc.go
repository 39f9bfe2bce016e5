// Package textfile decodes the text files that users supply, however their editors saved them.
package textfile
