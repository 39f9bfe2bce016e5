// Package mounthelper is the program mount.strake, which mount(8) runs for a line of fstab or of an
// autofs map. It translates its arguments, runs `strake mount`, and exits with mount(8)'s codes.
//
// The helper is the strake program under another name. The mount itself runs with an ordinary command
// line, so its standby and its restarts know nothing of the helper.
package mounthelper
