package identity

import (
	"os"
	"path/filepath"
	"strings"

	"strake/internal/layout"
)

// DefaultLogin is the name of the credentials in OwnDir.
const DefaultLogin = "default"

// LoginsDir returns the directory with a subdirectory for each of the user's named logins, or "".
func LoginsDir() string {
	config, err := os.UserConfigDir()
	if err != nil {
		return ""
	}
	return filepath.Join(config, "strake", "logins")
}

// LoginDir returns the directory of a login.
func LoginDir(name string) string {
	if name == DefaultLogin {
		return OwnDir()
	}
	return filepath.Join(LoginsDir(), name)
}

// choiceFile holds the name of the current login. No login can have its name.
func choiceFile() string { return filepath.Join(LoginsDir(), "_current") }

// CurrentLogin returns the name of the login that the user has chosen.
func CurrentLogin() string {
	text, _ := os.ReadFile(choiceFile()) // it is optional
	if name := strings.TrimSpace(string(text)); LoginsDir() != "" && layout.CheckName("", name) == nil {
		return name
	}
	return DefaultLogin
}

// UseLogin makes a login the current one.
func UseLogin(name string) error {
	if err := os.MkdirAll(LoginsDir(), 0o700); err != nil {
		return err
	}
	return WriteFile(choiceFile(), []byte(name+"\n"))
}

// chosenRoot returns the directory of the user's named login, or "". A daemon that root runs always uses
// the machine's own certificate.
func chosenRoot(wanted Role) string {
	name := CurrentLogin()
	if name == DefaultLogin || wanted&Servers != 0 || wanted == Node && os.Geteuid() == 0 && Present(filepath.Join(SystemDir, Node.String())) {
		return ""
	}
	return LoginDir(name)
}
