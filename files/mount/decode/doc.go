// Package decode converts the arguments of the kernel's requests to those of a node.
package decode
