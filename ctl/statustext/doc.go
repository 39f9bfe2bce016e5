// Package statustext provides the text with which both the commands and the console describe a cell.
package statustext
