// Package doctorcmd has the commands `strake doctor` and `strake support bundle`. It works out
// from flags, configuration and running daemons what the machine is for, and leaves the checks
// and the bundle to package doctor.
package doctorcmd
