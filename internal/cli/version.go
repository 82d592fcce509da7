package cli

import (
	"context"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"
)

const versionLong = `Print the version, commit, Go version and platform of this binary.`

const versionExample = `  # Print the version as JSON
  ovn-vpc version -o json`

func (a *app) newVersionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "version",
		Short:   "Print version information",
		Long:    versionLong,
		Example: versionExample,
		Args:    a.requireNoArgs(),
	}
	a.addOutputFlag(cmd, outputText, outputJSON)
	cmd.RunE = a.runWithTimeout(func(context.Context, []string) error {
		info := readBuildInfo()
		a.printOutput(info, func() { a.printer.Printf("%s", info) })
		return nil
	})
	return cmd
}

// buildInfo describes this binary. The version command and the server's /version endpoint return it.
type buildInfo struct {
	Version  string `json:"version"`
	Commit   string `json:"commit,omitempty"`
	Time     string `json:"time,omitempty"` // commit time in RFC 3339 format
	Modified bool   `json:"modified,omitempty"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func (b buildInfo) String() string {
	text := "ovn-vpc " + b.Version + "\n"
	if b.Commit != "" {
		text += "commit " + b.Commit + " (" + b.Time + ")"
		if b.Modified {
			text += ", modified"
		}
		text += "\n"
	}
	return text + b.Go + " " + b.Platform + "\n"
}

func readBuildInfo() buildInfo {
	info := buildInfo{Version: "unknown", Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	embedded, ok := debug.ReadBuildInfo()
	if !ok {
		return info
	}
	info.Version = embedded.Main.Version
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
