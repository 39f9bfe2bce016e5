package s3

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"strake/internal/errs"
	"strake/internal/textfile"
)

const (
	awsEndpoint     = "https://s3.amazonaws.com"
	defaultRegion   = "us-east-1"
	maxProfileBytes = 1 << 20
)

// Config says how to reach a store. The zero value uses the AWS variables and profiles.
type Config struct {
	// Endpoint is http[s]://HOST[:PORT]. Default: AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, the
	// profile's endpoint_url, or Amazon S3.
	Endpoint string
	// Region defaults to AWS_REGION, AWS_DEFAULT_REGION, the profile's region, or us-east-1.
	Region string
	// Profile names a section of the AWS files. Default: AWS_PROFILE, or "default". If it is
	// set, keys in the environment are ignored.
	Profile string
	// CredentialsFile is a file in the format of ~/.aws/credentials. If it is set, the
	// environment and the user's own files are ignored.
	CredentialsFile string
	// Anonymous sends unsigned requests, for public buckets.
	Anonymous bool
	// RetryFor is how long a failing request is retried. Default: a minute.
	RetryFor time.Duration
	// AddressingStyle is "virtual" for the bucket in the host name, "path" or "auto". Default:
	// the profile's addressing_style, or auto.
	AddressingStyle string
	// Encryption asks the store to encrypt new objects: "AES256", "aws:kms" or "aws:kms:dsse".
	// Default: the profile's server_side_encryption, or aws:kms if a KMS key is named.
	Encryption string
	// KMSKeyID defaults to the profile's sse_kms_key_id, or the bucket's key.
	KMSKeyID string
}

// settings are a Config with its defaults applied, under the names of the AWS files.
type settings map[string]string

const (
	accessKey    = "aws_access_key_id"
	secretKey    = "aws_secret_access_key"
	sessionToken = "aws_session_token"
	addressing   = "addressing_style"
	encryption   = "server_side_encryption"
	kmsKey       = "sse_kms_key_id"
	checksums    = "request_checksum_calculation"
	tokenFile    = "web_identity_token_file"
	roleARN      = "role_arn"
	stsEndpoint  = "sts_endpoint_url"
	// otherProfiles lists the profiles that exist, if the default one does not. No file can set it.
	otherProfiles = "=profiles"
)

func (c Config) resolve(getenv func(string) string) (settings, error) {
	env := func(name string) string {
		if c.CredentialsFile != "" {
			return ""
		}
		return strings.TrimSpace(getenv(name))
	}
	s, err := c.loadProfile(env)
	if err != nil {
		return nil, err
	}
	if id, secret := env("AWS_ACCESS_KEY_ID"), env("AWS_SECRET_ACCESS_KEY"); c.Profile == "" && id+secret != "" {
		s[accessKey], s[secretKey], s[sessionToken] = id, secret, env("AWS_SESSION_TOKEN")
	}
	if file := env("AWS_WEB_IDENTITY_TOKEN_FILE"); c.Profile == "" && file != "" {
		s[tokenFile], s[roleARN] = file, env("AWS_ROLE_ARN")
	}
	s[stsEndpoint] = cmp.Or(env("AWS_ENDPOINT_URL_STS"), s[stsEndpoint])
	s["endpoint_url"] = cmp.Or(c.Endpoint, env("AWS_ENDPOINT_URL_S3"), env("AWS_ENDPOINT_URL"), s["endpoint_url"], awsEndpoint)
	s["region"] = cmp.Or(c.Region, env("AWS_REGION"), env("AWS_DEFAULT_REGION"), s["region"], defaultRegion)
	s["ca_bundle"] = cmp.Or(env("AWS_CA_BUNDLE"), s["ca_bundle"])
	s[addressing], s[checksums] = cmp.Or(c.AddressingStyle, s[addressing]), cmp.Or(env("AWS_REQUEST_CHECKSUM_CALCULATION"), s[checksums])
	s[encryption], s[kmsKey] = cmp.Or(c.Encryption, s[encryption]), cmp.Or(c.KMSKeyID, s[kmsKey])
	switch {
	case c.Anonymous:
		s[accessKey], s[secretKey], s[sessionToken], s[tokenFile] = "", "", "", ""
	case s[accessKey]+s[secretKey] == "" && s[tokenFile] != "":
	case s[accessKey] == "" || s[secretKey] == "":
		hint := "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use --profile, --s3-credentials or --anonymous; " +
			"instance roles, SSO and credential_process are not supported"
		if s[otherProfiles] != "" {
			hint = "there is no profile [default]; choose one with --profile: " + s[otherProfiles]
		} else if c.CredentialsFile != "" {
			hint = "put " + accessKey + " and " + secretKey + " into " + c.CredentialsFile
		}
		return nil, errs.New(errs.Unauthenticated, "find S3 credentials", "the access key or the secret key is missing").WithHint("%s", hint)
	}
	return s, nil
}

// loadProfile merges the chosen profile's sections of the configuration and credentials files.
func (c Config) loadProfile(env func(string) string) (settings, error) {
	named := cmp.Or(c.Profile, env("AWS_PROFILE"))
	inHome := func(name string) string {
		if env("HOME") == "" {
			return ""
		}
		return filepath.Join(env("HOME"), ".aws", name)
	}
	s, found := settings{}, false
	var all []string // the files' profiles
	for _, path := range []string{cmp.Or(env("AWS_CONFIG_FILE"), inHome("config")),
		cmp.Or(c.CredentialsFile, env("AWS_SHARED_CREDENTIALS_FILE"), inHome("credentials"))} {
		if path == "" {
			continue
		}
		text, err := readSmallFile(path)
		if errors.Is(err, fs.ErrNotExist) && path != c.CredentialsFile {
			continue
		} else if err != nil {
			return nil, errs.As(err, errs.Unauthenticated, "read S3 credentials")
		}
		found = parseProfile(text, cmp.Or(named, "default"), s) || found
		all = append(all, profileNames(text)...)
	}
	if named != "" && !found {
		return nil, errs.New(errs.Unauthenticated, "find S3 credentials", "there is no profile %q", named).
			WithHint("check the sections of %s", cmp.Or(c.CredentialsFile, "~/.aws/credentials and ~/.aws/config"))
	}
	if !found && len(all) > 0 {
		s[otherProfiles] = strings.Join(slices.Compact(slices.Sorted(slices.Values(all))), ", ")
	}
	return s, nil
}

func readSmallFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxProfileBytes))
	return textfile.Decode(text), err
}

// parseProfile adds a profile's settings to s, and reports whether the text has its section.
// Settings before the first section belong to the default profile.
//
// Package gopkg.in/ini.v1 would not do: it refuses a whole file for one odd line, and merges [DEFAULT] with those settings.
func parseProfile(text []byte, profile string, s settings) (found bool) {
	section := "default"
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if name, ok := sectionName(line); ok {
			section = name
			found = found || section == profile
		} else if key, value, ok := strings.Cut(line, "="); ok && section == profile { // a comment yields a key that nothing reads
			s[strings.ToLower(strings.TrimSpace(key))] = strings.Trim(inlineComment.ReplaceAllString(value, ""), " \t\"'")
		}
	}
	return found
}

// inlineComment needs white space before it, because a key may contain # or ;.
var inlineComment = regexp.MustCompile(`\s[#;].*`)

func sectionName(line string) (string, bool) {
	header, ok := strings.CutPrefix(strings.Trim(line, "\ufeff \t"), "[")
	header, _, _ = strings.Cut(header, "]")
	return strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(header), "profile ")), ok
}

func profileNames(text []byte) (names []string) {
	for line := range strings.Lines(string(text)) {
		if name, ok := sectionName(line); ok {
			names = append(names, name)
		}
	}
	return names
}

// ParseEndpoint parses http[s]://HOST[:PORT]. The scheme defaults to https.
func ParseEndpoint(text string) (*url.URL, error) {
	text = strings.TrimSpace(text)
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(strings.TrimRight(text, "/"))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || u.Path+u.RawQuery+u.Fragment != "" {
		// The text is not quoted, because it may hold a password.
		return nil, errs.New(errs.InvalidArgument, "", "the S3 endpoint is invalid").WithHint("write http[s]://HOST[:PORT], without a user or a path")
	}
	return u, nil
}
