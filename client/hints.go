package client

import (
	"regexp"
	"strings"
)

// settingFlag matches a flag for which LoadConfig reads a variable, with the start of its value if
// it has one. It also matches a quoted command as a whole, whose flags must stay.
var settingFlag = regexp.MustCompile("`[^`]*`|--(cell|credentials|rdma[a-z-]*)( HOST| etcd:| auto| off)?")

// adviseVariables replaces the command's flags in the hint of err with environment variables, if
// the configuration came from LoadConfig. A program that calls LoadConfig has no such flags.
func (c Config) adviseVariables(err error) error {
	e, typed := err.(*Error)
	if !typed || !c.loaded {
		return err
	}
	advised := *e
	advised.Hint = settingFlag.ReplaceAllStringFunc(HintOf(err), variableFor)
	return &advised
}

// variableFor translates a match of settingFlag.
func variableFor(match string) string {
	flag, isFlag := strings.CutPrefix(match, "--")
	if !isFlag {
		return match
	}
	name, value, hasValue := strings.Cut(flag, " ")
	variable := "STRAKE_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
	if hasValue {
		return variable + "=" + value
	}
	return variable
}
