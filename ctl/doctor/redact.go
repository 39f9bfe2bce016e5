package doctor

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
)

const (
	mask = "***"
	// minLiteral is the shortest value of a variable that is masked wherever it appears. A
	// shorter one would match ordinary text.
	minLiteral = 8

	// secretName matches the end of the name of a setting that holds a secret, and plainName matches the
	// subset of these endings that is rare in error messages.
	secretName = `(?:token|signature|` + plainName + `)`
	plainName  = `secret|passw(?:or)?d|passphrase|amz-credential|(?:access|api|private|secret)[_-]?key(?:[_-]?id)?`
	// beforeValue matches a setting, or a flag in a command or a list, up to its value.
	beforeValue = `(?:` + secretName + `\\?["']?\s*[:=]\s*|(?:--|aws_)[\w-]*` + secretName + `(?:\s+|\\?["'][,\s]\s*))`
	// unquoted matches the start of a value that has no quotes.
	unquoted = `(?:[^\s"'\\]|\\[^"])`
)

var (
	secretKey  = regexp.MustCompile(`(?i)` + secretName + `$`)
	secretFlag = regexp.MustCompile(`(?i)^--[\w-]*` + secretName + `$`)
	// colour matches a terminal's colour code, which loggers put between a name and its value.
	colour = regexp.MustCompile(`\x1b\[[\d;]*m`)
	// privateKey matches a PEM key, also one that has lost its end or its beginning.
	privateKey = regexp.MustCompile(`(?s)-----BEGIN[A-Z ]* PRIVATE KEY-----(?:.*?-----END[A-Z ]* PRIVATE KEY-----|(?:\\[rn]|[\w+/=\s])*)` +
		`|(?:[A-Za-z0-9+/=]+(?:\r?\n|\\n))+-----END[A-Z ]* PRIVATE KEY-----`)

	// rules mask all of a match but its first group and the group rest. A rule runs only on lines that have
	// one of its words.
	rules = []struct {
		words   []string
		pattern *regexp.Regexp
	}{
		{[]string{"strake1_"}, regexp.MustCompile(`(?i)(strake1_)[\w-]+`)},
		{[]string{"dhhc-1:", "nvmetlskey-1:"}, regexp.MustCompile(`(?i)(DHHC-1:|NVMeTLSkey-1:)[\w+/=:]+`)},
		{[]string{"akia", "asia"}, regexp.MustCompile(`(A[KS]IA)[A-Z0-9]{16}`)},
		{[]string{"://"}, regexp.MustCompile(`(://[^\s/:@"]*:)[^\s"]*(?P<rest>@)`)},
		{[]string{"authorization", "bearer"}, regexp.MustCompile(`(?i)(authorization\\?"?\s*[:=]\s*\\?"?|bearer )[^"\r\n]+`)},
		{secretWords, regexp.MustCompile(`(?i)(` + beforeValue + `")(?:[^"\\\r\n]|\\.)*`)},
		{secretWords, regexp.MustCompile(`(?i)(` + beforeValue + `\\")(?:[^"\\\r\n]|\\\\\\"|\\[^"])*`)},
		{secretWords, regexp.MustCompile(`(?i)(` + beforeValue + `')(?:[^'\\\r\n]|\\.|'')*`)},
		// In an INI or YAML file, a value lasts to the end of the line.
		{secretWords, regexp.MustCompile(`(?i)(` + secretName + `\s+=\s*|(?:^|\]:)[\s-]*[\w.-]*` + secretName + `:\s+)` + unquoted + `[^\r\n]*`)},
		{secretWords, regexp.MustCompile(`(?i)(` + secretName + `(?:=|\\?["']\s*[:=])\s*|(?:--|aws_)[\w-]*` + secretName + `\s+)` + unquoted + `\S*`)},
		{secretWords, regexp.MustCompile(`(?i)((?:` + plainName + `|[_-]token):\s*)` + unquoted + `\S*`)},
		// In prose, "token:" is mostly followed by the cause of an error, whose words are shorter.
		{secretWords, regexp.MustCompile(`(?i)(` + secretName + `:\s*)` + unquoted + `\S{15,}`)},
	}
	secretWords = []string{"secret", "pass", "token", "signature", "credential", "key"}
)

// Redactor masks secrets. It knows the forms of join tokens, private keys, NVMe secrets and AWS key
// IDs, passwords in URLs, the values of settings whose names say that they are secret, and the
// secrets of an environment. It cannot recognize any other bare string.
type Redactor struct{ literals []string }

// NewRedactor returns a Redactor that also masks the secret values of an environment.
func NewRedactor(environ []string) *Redactor {
	r := &Redactor{}
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		value = strings.Trim(value, " \t\r\n\"'")
		if len(value) >= minLiteral && secretKey.MatchString(name) {
			r.literals = append(r.literals, value)
		}
	}
	slices.SortFunc(r.literals, func(a, b string) int { return len(b) - len(a) }) // one may contain another
	return r
}

// Text returns a text without its secrets and colour codes.
func (r *Redactor) Text(text string) string {
	text = colour.ReplaceAllString(text, "")
	for _, literal := range r.literals {
		text = strings.ReplaceAll(text, literal, mask)
	}
	if strings.Contains(text, "PRIVATE KEY-----") {
		text = privateKey.ReplaceAllString(text, "(private key "+mask+")\n")
	}
	var out strings.Builder
	for line := range strings.Lines(text) {
		lower := strings.ToLower(line)
		for _, rule := range rules {
			if slices.ContainsFunc(rule.words, func(word string) bool { return strings.Contains(lower, word) }) {
				line = rule.pattern.ReplaceAllString(line, "${1}"+mask+"${rest}")
			}
		}
		out.WriteString(line)
	}
	return out.String()
}

// JSON returns a JSON value without its secrets, indented.
func (r *Redactor) JSON(text []byte) ([]byte, error) {
	var value any
	in := json.NewDecoder(bytes.NewReader(text))
	in.UseNumber()
	if err := in.Decode(&value); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	err := e.Encode(r.value(value))
	return out.Bytes(), err
}

func (r *Redactor) value(value any) any {
	switch v := value.(type) {
	case string:
		return r.Text(v)
	case []any:
		afterFlag := false
		for i, element := range v {
			v[i] = r.value(element)
			if afterFlag {
				v[i] = mask
			}
			word, _ := element.(string)
			afterFlag = secretFlag.MatchString(word)
		}
	case map[string]any:
		clean := make(map[string]any, len(v))
		for key, field := range v {
			if secretKey.MatchString(key) {
				field = mask
			}
			clean[r.Text(key)] = r.value(field)
		}
		return clean
	}
	return value
}
