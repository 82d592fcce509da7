package cli

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// resolveSettings returns the settings in effect as "NAME=VALUE ...", without the default owner.
func resolveSettings(t *testing.T, r role, configPaths []string, env map[string]string, args ...string) string {
	a := newApp(nil, io.Discard, io.Discard, func(name string) string { return env[name] })
	a.configPaths = configPaths
	require.NoError(t, a.newRootCommand().ParseFlags(args))
	require.NoError(t, a.resolveConnection(r))
	var words []string
	for _, s := range a.describeConnection() {
		if s.Name != "owner" || s.Source != sourceDefault {
			words = append(words, s.Name+"="+s.Value)
		}
	}
	return strings.Join(words, " ")
}

func writeConfig(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "config.yaml")
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func TestConnectionSettingsFollowPrecedence(t *testing.T) {
	const (
		serverFile   = "{server: 'https://a', token-file: /token, ca-cert: /ca, private-key: /key, certificate: /cert}"
		fromServer   = "server=https://a token-file=/token private-key=/key certificate=/cert ca-cert=/ca"
		databaseFile = "{nb: 'ssl:a:1', sb: 'ssl:a:2', owner: prod, ca-cert: /ca}"
		fromDatabase = "nb=ssl:a:1 sb=ssl:a:2 owner=prod ca-cert=/ca"
		defaultNB    = "unix:/var/run/ovn/ovnnb_db.sock"
		defaultSB    = "unix:/var/run/ovn/ovnsb_db.sock"
		movedSockets = "nb=unix:/ovn/ovnnb_db.sock sb=unix:/ovn/ovnsb_db.sock"
		sockets      = "nb=" + defaultNB + " sb=" + defaultSB
	)
	type env = map[string]string
	for name, c := range map[string]struct {
		role role
		file string
		env  env
		args string
		want string
	}{
		"both sockets are the default":     {want: sockets},
		"the default socket can be named":  {args: "--nb " + defaultNB, want: sockets},
		"another nb has no default sb":     {args: "--nb unix:/nb", want: "nb=unix:/nb"},
		"an empty flag turns sb off":       {args: "--sb=", env: env{"OVN_SB_DB": "unix:/sb"}, want: "nb=" + defaultNB},
		"an empty flag overrides the file": {file: databaseFile, args: "--sb=", want: "nb=ssl:a:1 owner=prod ca-cert=/ca"},

		"OVN_RUNDIR moves both sockets":   {env: env{"OVN_RUNDIR": "/ovn/"}, want: movedSockets},
		"OVN_RUNDIR moves those of serve": {role: roleServer, env: env{"OVN_RUNDIR": "/ovn"}, want: movedSockets},
		"OVN_NB_DB beats OVN_RUNDIR":      {env: env{"OVN_RUNDIR": "/ovn", "OVN_NB_DB": defaultNB}, want: "nb=" + defaultNB},
		"the file beats OVN_RUNDIR":       {file: serverFile, env: env{"OVN_RUNDIR": "/ovn"}, want: fromServer},

		"the file names a server":      {file: serverFile, want: fromServer},
		"a flag names the same server": {file: serverFile, args: "--server https://a", want: fromServer},
		"a flag names another server":  {file: serverFile, args: "--server https://b", want: "server=https://b"},
		"a variable names another":     {file: serverFile, env: env{"OVN_VPC_SERVER": "https://b"}, want: "server=https://b"},
		"OVN_NB_DB beats the server":   {file: serverFile, env: env{"OVN_NB_DB": "unix:/nb"}, want: "nb=unix:/nb"},
		"OVN_SB_DB does not":           {file: serverFile, env: env{"OVN_SB_DB": "unix:/sb"}, want: fromServer},
		"--owner beats the server":     {file: serverFile, args: "--owner x", want: sockets + " owner=x"},
		"a variable replaces the token": {file: serverFile, env: env{"OVN_VPC_TOKEN_FILE": "/env"},
			want: strings.Replace(fromServer, "/token", "/env", 1)},
		"a flag replaces both": {file: serverFile, env: env{"OVN_VPC_TOKEN_FILE": "/env"}, args: "--token-file /flag",
			want: strings.Replace(fromServer, "/token", "/flag", 1)},

		"the file names databases":         {file: databaseFile, want: fromDatabase},
		"a variable names the same nb":     {file: databaseFile, env: env{"OVN_NB_DB": "ssl:a:1"}, want: fromDatabase},
		"another nb drops only sb":         {file: databaseFile, args: "--nb ssl:b:1", want: "nb=ssl:b:1 owner=prod ca-cert=/ca"},
		"a server drops database files":    {file: databaseFile, env: env{"OVN_VPC_SERVER": "https://b"}, want: "server=https://b"},
		"a file without peers always fits": {file: "ca-cert: /ca", args: "--server https://b", want: "server=https://b ca-cert=/ca"},

		"serve has no default file": {role: roleServer, file: databaseFile, env: env{"OVN_VPC_SERVER": "https://b"}, want: sockets},
		"agent has no defaults":     {role: roleAgent, file: databaseFile, want: "nb=" + defaultNB},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, c.want, resolveSettings(t, c.role, []string{writeConfig(t, c.file)}, c.env, strings.Fields(c.args)...))
		})
	}
}

func TestLargeConfigFileIsRejected(t *testing.T) {
	_, err := readConfigFile(writeConfig(t, strings.Repeat("\n", maxConfigBytes+1)), nil)
	require.ErrorContains(t, err, "config.yaml is larger than 1 MiB")
}

func TestOnlyOneConfigFileIsUsed(t *testing.T) {
	absent := filepath.Join(t.TempDir(), "config.yaml")
	user := writeConfig(t, "nb: unix:/user")
	system := writeConfig(t, "{nb: 'unix:/system', owner: other}")
	env := map[string]string{"OVN_VPC_CONFIG": writeConfig(t, "nb: unix:/variable")}
	named := writeConfig(t, "nb: unix:/flag")

	require.Equal(t, "nb=unix:/system owner=other", resolveSettings(t, roleClient, []string{absent, system}, nil))
	require.Equal(t, "nb=unix:/user", resolveSettings(t, roleClient, []string{user, system}, nil))
	require.Equal(t, "nb=unix:/variable", resolveSettings(t, roleClient, []string{user, system}, env))
	require.Equal(t, "nb=unix:/flag", resolveSettings(t, roleClient, []string{user, system}, env, "--config", named))
	require.Equal(t, "nb=unix:/flag", resolveSettings(t, roleServer, nil, nil, "--config", named))
	require.Equal(t, "nb=unix:/flag", resolveSettings(t, roleAgent, nil, nil, "--config", named))
}
