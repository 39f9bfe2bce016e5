// Package attrs has the attributes of an inode, and the rules for changing them. It does no I/O.
package attrs
