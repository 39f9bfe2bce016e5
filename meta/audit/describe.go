package audit

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// maxText bounds the arguments and the error of an entry, in bytes each.
const maxText = 400

var (
	secretField = regexp.MustCompile(`token|secret|key|password|credential`)
	// urlSecret matches the user information and the query of a URL.
	urlSecret = regexp.MustCompile(`(://)[^/\s]*@|(://[^\s?]*)\?\S*`)
	// joinToken matches a join token that was given in place of something else.
	joinToken = regexp.MustCompile(`(?i)(strake1_)[\w-]+`)
)

// arguments formats the fields of a request as NAME=VALUE.
type arguments struct {
	strings.Builder
	secrets []string // the values of the string fields that were left out
}

// add leaves out the command ID, all fields of type bytes, and those whose names suggest a secret.
func (a *arguments) add(m protoreflect.Message) {
	for i, fields := 0, m.Descriptor().Fields(); i < fields.Len(); i++ {
		f := fields.Get(i)
		switch {
		case !m.Has(f) || f.Name() == "command" || f.Kind() == protoreflect.BytesKind || f.IsMap():
		case f.IsList():
			for j, list := 0, m.Get(f).List(); j < list.Len() && a.Len() < maxText; j++ {
				a.addValue(f, list.Get(j))
			}
		default:
			a.addValue(f, m.Get(f))
		}
	}
}

func (a *arguments) addValue(f protoreflect.FieldDescriptor, v protoreflect.Value) {
	switch {
	case secretField.MatchString(string(f.Name())):
		if f.Kind() == protoreflect.StringKind && v.String() != "" {
			a.secrets = append(a.secrets, v.String())
		}
	case f.Message() != nil:
		a.add(v.Message())
	case f.Enum() != nil && f.Enum().Values().ByNumber(v.Enum()) != nil:
		fmt.Fprintf(a, "%s=%s ", f.Name(), f.Enum().Values().ByNumber(v.Enum()).Name())
	default:
		a.addText(string(f.Name()), v.String())
	}
}

func (a *arguments) addText(name, value string) {
	if strings.ContainsAny(value, ` ="`) {
		value = strconv.Quote(value)
	}
	fmt.Fprintf(a, "%s=%s ", name, value)
}

// errorText returns the message of the call's error.
func (a *arguments) errorText(err error) string {
	if slices.ContainsFunc(a.secrets, func(s string) bool { return strings.Contains(err.Error(), s) }) {
		return "(withheld, because it quotes a secret)"
	}
	return clean(err.Error())
}

// clean makes a text that a caller may have chosen safe to store and to print.
func clean(text string) string {
	text = joinToken.ReplaceAllString(text, "${1}***")
	for range 2 { // a URL may have both parts
		text = urlSecret.ReplaceAllString(text, "$1$2")
	}
	return strings.Map(func(r rune) rune {
		if strconv.IsPrint(r) {
			return r
		}
		return '?'
	}, strings.TrimSpace(strings.ToValidUTF8(text[:min(len(text), maxText)], "")))
}
