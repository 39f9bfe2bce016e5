package s3

import (
	"os"
	"path/filepath"
	"testing"
)

func TestProfilesAsPeopleWriteThem(t *testing.T) {
	const keys, other = "aws_access_key_id = id\naws_secret_access_key = a+b/c=\n", "aws_access_key_id = other\naws_secret_access_key = other\n"
	for name, test := range map[string]struct{ profile, text string }{
		"no section":                  {"", keys},
		"a file from Windows":         {"lab", "\ufeff[lab]\r\naws_access_key_id = id\r\naws_secret_access_key = a+b/c=\r\n"},
		"two such files joined":       {"lab", "\ufeff[lab]\n" + keys + "\ufeff[other]\n" + other},
		"the word profile":            {"lab", "[ profile  lab ]\n" + keys},
		"a section given twice":       {"lab", "[profile lab]\n" + other + "[lab]\n" + other + "[profile lab]\n" + keys},
		"capitals and quotes":         {"", "AWS_ACCESS_KEY_ID='id'\nAWS_SECRET_ACCESS_KEY=\"a+b/c=\""},
		"nested settings":             {"", "[default]\ns3 =\n  aws_access_key_id = id\n\taws_secret_access_key = a+b/c=\n"},
		"comments":                    {"", "; a\naws_access_key_id = id # b\naws_secret_access_key = a+b/c=\t; c\n#aws_access_key_id = other"},
		"brackets in a comment":       {"lab", "[lab] # see [the wiki]\n" + keys},
		"an unclosed section":         {"lab", "[lab\n" + keys},
		"lines without a setting":     {"", "our keys\n\"from the mail = x\n=\n" + keys},
		"a backslash at a line's end": {"", "note = C:\\keys\\\n" + keys},
		"a backquote in a value":      {"", "note = `x\n" + keys},
		"a profile named DEFAULT":     {"", keys + "[DEFAULT]\n" + other},
	} {
		path := filepath.Join(t.TempDir(), "credentials")
		if err := os.WriteFile(path, []byte(test.text), 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := Config{CredentialsFile: path, Profile: test.profile}.resolve(nil)
		if err != nil || s[accessKey] != "id" || s[secretKey] != "a+b/c=" {
			t.Errorf("%s: got %v, %v", name, s, err)
		}
	}
}

func TestAProfileMayBeInUTF16(t *testing.T) {
	text := []byte{0xff, 0xfe}
	for _, c := range []byte("aws_access_key_id = id\r\naws_secret_access_key = s\r\n") {
		text = append(text, c, 0)
	}
	path := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if s, err := (Config{CredentialsFile: path}).resolve(nil); err != nil || s[accessKey] != "id" || s[secretKey] != "s" {
		t.Errorf("got %v, %v", s, err)
	}
}
