// Package classes is the table of QoS classes in the metadata state. Like package state it is pure.
package classes
