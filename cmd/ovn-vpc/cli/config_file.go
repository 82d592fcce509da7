package cli

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/textfile"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

const (
	systemConfigPath = "/etc/ovn-vpc/config.yaml"
	maxConfigBytes   = 1 << 20
)

// configFile holds the values of a configuration file by flag name. Its paths are absolute.
type configFile map[string]string

// listConfigPaths returns the default configuration files, in order of preference.
func listConfigPaths() []string {
	var paths []string
	if dir, err := os.UserConfigDir(); err == nil { // a service may have no home directory
		paths = append(paths, filepath.Join(dir, "ovn-vpc", "config.yaml"))
	}
	if runtime.GOOS != "windows" { // there, any user could create \etc
		paths = append(paths, systemConfigPath)
	}
	return paths
}

// findConfigFile returns the first path that exists, or "" if none does. A file in a directory that
// the user cannot enter counts as absent, because /etc/ovn-vpc is closed to most users.
func findConfigFile(paths []string) string {
	for _, path := range paths {
		if _, err := os.Lstat(path); err == nil {
			return path
		}
	}
	return ""
}

// readConfigFile reads and validates a configuration file that may have the given keys.
func readConfigFile(path string, keys []string) (configFile, error) {
	data, err := textfile.Read(path, maxConfigBytes)
	if err != nil {
		return nil, usageErrorf("reading the configuration file: %w (choose another one with --config or $OVN_VPC_CONFIG)", err)
	}
	dir, err := filepath.Abs(filepath.Dir(path))
	if err != nil {
		return nil, err
	}

	settings, diags := manifest.LoadSettings(manifest.Input{Name: path, Data: data}, keys)
	file := configFile{}
	for _, s := range settings {
		file[s.Key] = s.Value
		if isRelativePath(s) {
			file[s.Key] = filepath.Join(dir, s.Value)
		}
	}

	// Validate in a second pass, because some settings depend on others.
	for _, s := range settings {
		if err := file.validateSetting(s); err != nil {
			diags = append(diags, s.Reject(diag.SplitError(err)))
		}
	}
	if len(diags) > 0 {
		diags.Sort()
		return nil, &api.InvalidError{Diagnostics: diags}
	}
	return file, nil
}

func isRelativePath(s manifest.Setting) bool {
	switch s.Key {
	case "token-file", "private-key", "certificate", "agent-ca-cert":
		return !filepath.IsAbs(s.Value)
	case "ca-cert":
		return !filepath.IsAbs(s.Value) && s.Value != noCACert
	}
	return false
}

func (file configFile) validateSetting(s manifest.Setting) error {
	// Other errors, and "config view", would print the value.
	if looksLikeSecret(s.Value) {
		return diag.NewError("looks like a secret", "store it in a file of its own, and name that in token-file or private-key")
	}

	hasServer := file["server"] != ""
	switch s.Key {
	case "ca-cert":
		if hasServer && s.Value == noCACert {
			return diag.NewError("none cannot be used together with server", "name its CA certificate, or omit the key to use the system's CAs")
		}
	case "server":
		_, err := client.New(client.Options{URL: s.Value})
		return err
	case "token-file":
		if !hasServer {
			return diag.NewError("requires server", "name the server that the token is for")
		}
	case "nb", "sb", "owner":
		if hasServer {
			return diag.NewError("cannot be used together with server", "remove one of them: the server has its own databases and owner")
		}
		if s.Key != "owner" {
			return validateConfigRemotes(s.Value)
		}
		if !regexp.MustCompile(identityPattern).MatchString(s.Value) {
			return errors.New(identityRule)
		}
	}
	return nil
}

// looksLikeSecret reports whether a value is a token from "ovn-vpc token new" or a private key in PEM.
func looksLikeSecret(value string) bool {
	isToken := regexp.MustCompile(`^` + auth.TokenPrefix + `[\w-]{32,}\s*$`).MatchString(value)
	return isToken || strings.Contains(value, "PRIVATE KEY-----")
}

func validateConfigRemotes(remotes string) error {
	for remote := range strings.SplitSeq(remotes, ",") {
		if path, isSocket := strings.CutPrefix(strings.TrimSpace(remote), "unix:"); isSocket && !filepath.IsAbs(path) {
			return errors.New("the path of a socket must be absolute")
		}
	}
	return nbdb.CheckRemotes(remotes)
}
