package cli

import "regexp"

var joinToken = regexp.MustCompile(`(?i)(strake1_)[\w-]+`)

// HideTokens masks the join tokens in a text, such as an error that quotes a misplaced argument.
func HideTokens(text string) string { return joinToken.ReplaceAllString(text, "${1}***") }
