package mounthelper

import "testing"

func TestOnlyAMountInAServiceNeedsAScope(t *testing.T) {
	for groups, want := range map[string]bool{
		"0::/system.slice/autofs.service\n":                                       true,
		"4:memory:/\n1:name=systemd:/system.slice/autofs.service\n":               true,
		"0::/system.slice/home.mount\n":                                           false,
		"0::/user.slice/user-0.slice/user@0.service/app.slice/terminal.scope\n":   false,
		"4:memory:/system.slice/docker.service\n1:name=systemd:/docker/0123abc\n": false,
		"": false,
	} {
		if got := inService(groups); got != want {
			t.Errorf("%q: got %v, want %v", groups, got, want)
		}
	}
}
