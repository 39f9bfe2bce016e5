// Package event defines the events that the commands of package state report.
package event
