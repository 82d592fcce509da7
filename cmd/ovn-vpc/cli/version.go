package cli

import (
	"context"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// nextRelease is the version of builds that see no earlier Git tag, such as those of a shallow clone or
// a source archive. Raise it after tagging a release.
const nextRelease = "v0.1.0"

const versionLong = `Print the version, commit, Go version and platform of this binary.

If a server is configured, also print those of the server.`

const versionExample = `  # Print the version as JSON
  ovn-vpc version -o json

  # Print the versions of this binary and of a server
  ovn-vpc version --server https://net.example:8443`

// versionReport is the output of the version command.
type versionReport struct {
	api.BuildInfo
	Server *api.BuildInfo `json:"server,omitempty"`
}

func (a *app) newVersionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "version",
		Short:   "Print version information",
		Long:    versionLong,
		Example: versionExample,
		Args:    a.requireNoArgs(),
	}

	clientOnly := cmd.Flags().Bool("client", false, "Do not ask the server for its version")
	a.addOutputFlag(cmd, outputText, outputJSON)

	cmd.RunE = a.runOffline(func(ctx context.Context, _ []string) (err error) {
		report := versionReport{BuildInfo: readBuildInfo()}
		if !*clientOnly {
			report.Server, err = a.readServerVersion(ctx)
		}

		// Print this binary's version even if the server has not answered.
		a.printOutput(report, func() {
			a.printer.PrintLines(formatBuildInfo("ovn-vpc", report.BuildInfo))
			if report.Server != nil {
				a.printer.PrintLines("\n" + formatBuildInfo("server", *report.Server))
			}
		})
		a.suppressJSONError()
		return err
	})
	return cmd
}

// readServerVersion returns nil if no server is configured, or if the configuration file is invalid.
func (a *app) readServerVersion(ctx context.Context) (*api.BuildInfo, error) {
	if err := a.resolveConnection(roleClient); err != nil {
		a.printer.Noticef(`warning: not asking a server, because the configuration file is invalid (see "ovn-vpc config view")`)
		return nil, nil
	}
	if a.flags.server == "" {
		return nil, nil
	}

	c, err := a.newClient()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	info, err := c.ServerVersion(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the server's version: %w", err)
	}
	return info, nil
}

func formatBuildInfo(name string, b api.BuildInfo) string {
	text := name + " " + b.Version + "\n"
	if b.Commit != "" {
		text += "commit " + b.Commit + " (" + b.Time + ")"
		if b.Modified {
			text += ", modified"
		}
		text += "\n"
	}
	return text + b.Go + " " + b.Platform + "\n"
}

func readBuildInfo() api.BuildInfo {
	embedded, ok := debug.ReadBuildInfo()
	if !ok {
		embedded = &debug.BuildInfo{}
	}

	info := api.BuildInfo{Version: formatVersion(embedded.Main.Version), Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	for _, s := range embedded.Settings {
		switch s.Key {
		case "vcs.revision":
			info.Commit = s.Value
		case "vcs.time":
			info.Time = s.Value
		case "vcs.modified":
			info.Modified = s.Value == "true"
		}
	}
	return info
}

// pseudoVersion matches the version that Go gives an untagged commit. Its groups are the release
// after the last tag, that tag's pre-release, and the commit time. See https://go.dev/ref/mod#pseudo-versions.
var pseudoVersion = regexp.MustCompile(`^(v[\d.]+)-(?:(.+\.)?0\.)?(\d{14})-[0-9a-f]{12}`)

// formatVersion returns the tag of a release. For other builds it returns a pre-release that package
// managers sort after the last tag, and then by commit time.
// For example, "v1.2.4-0.20260102150405-0123456789ab" becomes "v1.2.4-dev.20260102150405".
func formatVersion(moduleVersion string) string {
	if match := pseudoVersion.FindStringSubmatch(moduleVersion); match != nil {
		release, preRelease, commitTime := match[1], match[2], match[3]
		if release == "v0.0.0" {
			release = nextRelease
		}
		return release + "-" + preRelease + "dev." + commitTime
	}
	if moduleVersion == "" || moduleVersion == "(devel)" {
		return nextRelease + "-dev"
	}
	return moduleVersion
}
