// Package statustext has the words in which both the commands and the console describe a cell.
package statustext
