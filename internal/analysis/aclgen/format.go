package aclgen

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

const (
	// reviewPrefix starts each comment that the user must read before applying the ACLs.
	reviewPrefix = "REVIEW: "
	commentWidth = 110
)

// format is the last step of Generate. It prints each ACL and its tier as YAML documents, with comments for the reviewer.
func (g *generator) format(acls []tierACL, rated ratedList) (*Result, error) {
	var out bytes.Buffer
	out.WriteString(formatComment(g.describeInput(rated)))
	for _, acl := range acls {
		aclResource, tier := g.buildResources(acl)
		out.WriteString("---\n" + formatComment(g.describeACL(acl)))

		var comments []string
		for _, r := range acl.rules {
			comments = append(comments, strings.TrimSpace(formatComment(r.describe())))
		}
		if err := manifest.EncodeCommentedACL(&out, aclResource, comments); err != nil {
			return nil, err
		}

		out.WriteString("---\n")
		if err := manifest.EncodeYAML(&out, model.NewDocument(tier)); err != nil {
			return nil, err
		}
	}

	reviews := bytes.Count(out.Bytes(), []byte("# "+reviewPrefix))
	return &Result{YAML: out.Bytes(), Reviews: reviews}, nil
}

// describeInput returns the paragraphs of the comment at the top.
func (g *generator) describeInput(rated ratedList) []string {
	text := []string{
		fmt.Sprintf("ACLs that allow the recorded connections of VPC %s, and deny the rest.", g.VPC),
		`Check them with "ovn-vpc plan --connections -f FILE". Do not use --prune: the file has only ACLs and tiers.`,
	}

	coverage := g.List.Coverage
	if coverage.CompleteSince.IsZero() {
		text = append(text, reviewPrefix+"the recording is incomplete.")
	} else {
		text = append(text, fmt.Sprintf(
			"The recording has run without a break since %s. A connection that was not seen may still be needed.",
			formatTime(coverage.CompleteSince)))
	}
	if !g.Start.IsZero() {
		text = append(text, fmt.Sprintf("Connections that were last seen before %s are left out.", formatTime(g.Start)))
	}
	for _, warning := range coverage.ListWarnings() {
		text = append(text, "Warning: "+warning+".")
	}

	if rated.failed > 0 {
		text = append(text, fmt.Sprintf("Failed attempts, which get no rule: %d.", rated.failed))
	}
	if len(rated.scans) > 0 {
		text = append(text, reviewPrefix+"these unconfirmed connections look like scans, and get no rule: "+diag.Abbreviate(rated.scans)+".")
	}

	for _, tier := range g.tiers {
		if g.isStateless(tier) {
			text = append(text, fmt.Sprintf("Tier %s keeps its stateless ACL %s.", tier.Metadata.Name, aclNameOf(tier)))
		}
	}
	return text
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// describeACL returns the paragraphs of the comment above an ACL.
func (g *generator) describeACL(acl tierACL) []string {
	tier := acl.tier.Metadata.Name
	present := aclNameOf(acl.tier)
	text := []string{fmt.Sprintf("For tier %s, instead of ACL %s.", tier, present)}
	if present == acl.name {
		text = []string{fmt.Sprintf("For tier %s. This replaces the rules of its present ACL.", tier)}
	}

	if len(acl.rules) == 0 {
		text = append(text, reviewPrefix+"no connection was seen to enter or leave the tier, so everything is denied.")
	}
	isUsersDeny := func(r model.Rule) bool { return r.Action != model.Allow && r.Description != nonPublicDescription }
	if old := model.ACLOf(g.graph, acl.tier); old != nil && slices.ContainsFunc(old.Rules, isUsersDeny) {
		text = append(text, reviewPrefix+"the present ACL has rules that deny or reject. Copy those that must stay.")
	}
	return text
}

// describe returns the paragraphs of the comment above a rule.
func (r rule) describe() (text []string) {
	if r.Action != model.Allow {
		return nil // the rule from buildNonPublicDeny has a description
	}

	var clients, servers []string
	for _, n := range r.needs {
		clients = append(clients, n.client)
		servers = append(servers, n.server)
	}
	text = append(text, fmt.Sprintf("Seen: %s -> %s", formatNames(clients), formatNames(servers)))
	review := func(format string, args ...any) { text = append(text, reviewPrefix+fmt.Sprintf(format, args...)) }

	switch r.evidence {
	case answeredScanner:
		review("the client has also scanned. Delete the rule if it only found the service open.")
	case unanswered:
		review("no answer was seen. Delete the rule if these were only attempts.")
	}
	if r.isEphemeral {
		review("this may be a client's port. Delete the rule unless a server listens there.")
	}

	remotes := "clients"
	if r.Direction == model.Egress {
		remotes = "servers"
	}
	switch r.scope {
	case privateAddresses:
		review("allows only the %s that were seen. Use their network if there are others.", remotes)
	case privateNetworks:
		review("many private %s were seen, so this allows the networks around them. Use the real ones.", remotes)
	case publicAddresses:
		review("allows only the public %s that were seen. If there can be others, widen or remove cidrs.", remotes)
	case anywhere:
		review("many public %s were seen, so this allows every public address. Narrow it if you know them.", remotes)
	}
	return text
}

func formatNames(names []string) string {
	slices.Sort(names)
	return diag.Abbreviate(slices.Compact(names))
}

// formatComment wraps paragraphs into comment lines. It drops control characters, so that the
// error message of an agent cannot end the comment.
func formatComment(paragraphs []string) string {
	var out strings.Builder
	for _, paragraph := range paragraphs {
		line := "#"
		for _, word := range strings.FieldsFunc(paragraph, func(r rune) bool { return r == ' ' || !strconv.IsPrint(r) }) {
			if len(line)+1+len(word) > commentWidth {
				out.WriteString(line + "\n")
				line = "#  "
			}
			line += " " + word
		}
		out.WriteString(line + "\n")
	}
	return out.String()
}
