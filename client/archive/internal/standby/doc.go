// Package standby has the jobs that chunk servers run for standbys.
package standby
