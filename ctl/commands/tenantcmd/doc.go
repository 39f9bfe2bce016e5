// Package tenantcmd has the commands `tenant` and `audit`.
package tenantcmd
