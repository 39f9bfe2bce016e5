// Package testcell builds the strake command, and runs cells of its processes for the length of a test.
// Package localcell owns the processes.
package testcell
