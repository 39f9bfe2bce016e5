// Package configfile reads strake's configuration file, and interprets the values that the file and
// the environment give to settings. The command and client.LoadConfig share it, so that both accept
// the same text. Flags, and the settings of the daemons, belong to the command.
package configfile
