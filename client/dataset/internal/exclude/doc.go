// Package exclude matches the paths of a dataset against the patterns of an import.
package exclude
