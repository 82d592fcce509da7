package api

// BuildInfo describes an ovn-vpc binary.
type BuildInfo struct {
	Version  string `json:"version" doc:"Semantic version, such as v0.1.0. Unreleased builds have a pre-release suffix."`
	Commit   string `json:"commit,omitempty" doc:"Git commit that the binary was built from."`
	Time     string `json:"time,omitempty" doc:"Time of the commit, in RFC 3339 format."`
	Modified bool   `json:"modified,omitempty" doc:"True if the source had uncommitted changes."`
	Go       string `json:"go" doc:"Version of the Go compiler."`
	Platform string `json:"platform" doc:"Operating system and architecture, such as linux/amd64."`
}
