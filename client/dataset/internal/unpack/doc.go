// Package unpack decompresses the files of an import. A tar header precedes a file's data and holds
// its size, so each file is decompressed before it is stored: into a temporary file if it is small
// enough, and otherwise once to measure it and once more to store it.
package unpack
