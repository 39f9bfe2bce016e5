// Package blockmap maps the blocks of one file to addresses in data volumes. It is pure.
package blockmap
