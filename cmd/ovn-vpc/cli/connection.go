package cli

import (
	"cmp"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
)

// role is the part that a command plays. It decides which sources of connection settings apply.
type role int

const (
	roleClient role = iota // uses a server or the databases
	roleServer             // always uses the databases, and no default file
	roleAgent              // like roleServer, but follows ovn-controller instead of the default sockets
)

// sourceDefault is the source of a setting that nothing has set.
const sourceDefault = "default"

// setting is a connection setting. Its name is that of its flag, and its key in a configuration file.
type setting struct {
	name     string
	variable string // empty if there is none
	value    *string
}

func (f *globalFlags) listSettings() []setting {
	return []setting{
		{"server", "OVN_VPC_SERVER", &f.server},
		{"token-file", "OVN_VPC_TOKEN_FILE", &f.tokenFile},
		{"nb", "OVN_NB_DB", &f.nb},
		{"sb", "OVN_SB_DB", &f.sb},
		{"owner", "", &f.owner},
		{"private-key", "", &f.key},
		{"certificate", "", &f.certificate},
		{"ca-cert", "", &f.caCert},
		{"agent-ca-cert", "", &f.agentCACert},
	}
}

// resolveConnection completes the connection settings in a.flags, and records their sources. Flags
// override variables, which override the configuration file. A command calls it before it connects.
func (a *app) resolveConnection(r role) error {
	if a.sources != nil { // already resolved: shell completion connects once for each kind that it lists
		return nil
	}

	f := &a.flags
	path, file, err := a.loadConfig(r)
	if err != nil {
		return err
	}

	a.sources = map[string]string{}
	for _, s := range f.listSettings() {
		switch {
		case f.isSet(s.name):
			a.sources[s.name] = "--" + s.name
		case s.variable != "" && a.getenv(s.variable) != "":
			*s.value = a.getenv(s.variable)
			a.sources[s.name] = "$" + s.variable
		}
	}

	requiresDatabases := r != roleClient || slices.ContainsFunc(directAccessFlags(), f.isSet)
	if requiresDatabases {
		f.server = ""
	}

	defaultNB := a.findDefaultNB()
	file = f.selectApplicable(file, requiresDatabases, defaultNB)
	for _, s := range f.listSettings() {
		if value := file[s.name]; value != "" && a.sources[s.name] == "" {
			*s.value = value
			a.sources[s.name] = path
		}
	}

	// The local southbound socket is a good guess only if the northbound database is the local one too.
	usesDefaultNB := cmp.Or(f.nb, defaultNB) == defaultNB
	if usesDefaultNB && a.sources["sb"] == "" && r != roleAgent {
		f.sb = a.findDefaultSB()
	}
	return nil
}

// loadConfig returns the path and the content of the configuration file. Both are empty if there is none.
func (a *app) loadConfig(r role) (string, configFile, error) {
	path := cmp.Or(a.flags.config, a.getenv("OVN_VPC_CONFIG"))
	if path == "" && r == roleClient { // a mistake in the CLI's file must not stop a service
		path = findConfigFile(a.configPaths)
	}
	if path == "" {
		return "", nil, nil
	}

	var keys []string
	for _, s := range a.flags.listSettings() {
		keys = append(keys, s.name)
	}
	file, err := readConfigFile(path, keys)
	return path, file, err
}

// selectApplicable returns the part of file that fits the server or the databases that flags and
// variables have chosen. Suppose that the file names the production server and its token, and the user
// passes --server with a test server. The file is then ignored, so that the token is not sent there.
func (f *globalFlags) selectApplicable(file configFile, requiresDatabases bool, defaultNB string) configFile {
	isForServer := file["server"] != ""
	isForDatabases := file["nb"] != "" || file["sb"] != ""
	switch {
	case f.server != "":
		isForOtherServer := isForServer && file["server"] != f.server
		if isForOtherServer || isForDatabases {
			return nil
		}
	case isForServer:
		if requiresDatabases || f.nb != "" {
			return nil
		}
	case f.nb != "" && f.nb != cmp.Or(file["nb"], defaultNB):
		delete(file, "sb") // it belongs to another northbound database
	}
	return file
}

// describeConnection returns the settings that a client uses, after resolveConnection.
func (a *app) describeConnection() []view.Setting {
	unused := []string{"server", "token-file"}
	if a.flags.server != "" {
		unused = directAccessFlags()
	}

	var settings []view.Setting
	for _, s := range a.flags.listSettings() {
		value := *s.value
		if s.name == "nb" {
			value = cmp.Or(value, a.findDefaultNB())
		}
		if value != "" && !slices.Contains(unused, s.name) {
			settings = append(settings, view.Setting{Name: s.name, Value: value, Source: cmp.Or(a.sources[s.name], sourceDefault)})
		}
	}
	return settings
}
