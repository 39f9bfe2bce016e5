// Package linkpb holds the generated messages of the Links service, through which servers test the
// network between them. `make generate` writes them.
package linkpb
