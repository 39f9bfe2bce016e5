// Package standbypb holds the generated messages of the Standbys service, and the values that both of its ends share.
// `make generate` writes the messages.
package standbypb
