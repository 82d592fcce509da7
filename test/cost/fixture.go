// Package cost tests how much work ovn-vpc causes in OVN. Its fixtures, its raw JSON-RPC
// baselines and MeasureCluster also serve the benchmark in hack/bench.
package cost

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// The first VPC and tier of a Network, in which single changes are measured.
const (
	VPC  = "vpc-0"
	Tier = "tier-0"
)

const owner = "cost"

// Network describes identical VPCs. Resources are named vpc-N, tier-N, acl-N and
// vm-N, counting from 0, and tier-N uses acl-N.
type Network struct {
	VPCs               int
	Tiers, Attachments int // per VPC
	Rules              int // per ACL
}

// YAML returns the specs. They leave the addresses to be allocated.
func (n Network) YAML() string {
	var text strings.Builder
	add := func(kind, metadata, spec string, args ...any) {
		fmt.Fprintf(&text, "---\napiVersion: ovn-vpc/v1\nkind: "+kind+"\nmetadata: {"+metadata+"}\nspec: {"+spec+"}\n", args...)
	}
	for vpc := range n.VPCs {
		add("VPC", "name: vpc-%d", "cidrs: [10.0.0.0/8]", vpc)
		for i := range n.Tiers {
			var rules []string
			for k := range n.Rules {
				rules = append(rules, fmt.Sprintf("{number: %d, protocol: tcp, ports: [%d], cidrs: [192.0.%d.0/24]}", k+1, 1000+k, i))
			}
			add("ACL", "name: acl-%d, vpc: vpc-%d", "rules: [%s]", i, vpc, strings.Join(rules, ", "))
			add("Tier", "name: tier-%d, vpc: vpc-%d", "cidrs: [10.%d.0.0/16], acl: acl-%d", i, vpc, i, i)
		}
		for i := range n.Attachments {
			add("Attachment", "name: vm-%d, vpc: vpc-%d", "tier: tier-%d", i, vpc, i%n.Tiers)
		}
	}
	return text.String()
}

// Fixture is a private OVN with the limits of Geneve.
type Fixture struct {
	Sandbox *sandbox.Sandbox
	// Remote is the northbound database that Run and Serve use.
	Remote string
	// SouthboundRemote is the southbound database that Run and Serve use, if it is set.
	SouthboundRemote string
	// Raw is a direct connection to the northbound database.
	Raw *Conn

	t     testing.TB
	path  string
	proxy *proxy // set by startProxy
}

// NewFixture starts an empty OVN for the ovn-vpc binary at path.
func NewFixture(t testing.TB, path string, o sandbox.Options) *Fixture {
	box := labtest.NewTestSandbox(t, o)
	if o.NoNorthd {
		_, err := box.NBCtl(t.Context(), "set", "NB_Global", ".", "options:max_tunid=16711680")
		require.NoError(t, err)
	}
	return OpenFixture(t, path, box)
}

// OpenFixture is like NewFixture for an OVN that is already running.
func OpenFixture(t testing.TB, path string, box *sandbox.Sandbox) *Fixture {
	return &Fixture{Sandbox: box, Remote: box.NB(), Raw: Dial(t, box.NB()), t: t, path: path}
}

// Owner returns the value of --owner that Run and Serve use.
func (f *Fixture) Owner() string { return owner }

// databaseFlags returns the flags that connect a command or a server to the databases.
func (f *Fixture) databaseFlags() []string {
	flags := []string{"--nb", f.Remote, "--owner", owner}
	if f.SouthboundRemote != "" {
		flags = append(flags, "--sb", f.SouthboundRemote)
	}
	return flags
}

// Run runs a command that must succeed, and returns its standard output.
func (f *Fixture) Run(stdin string, args ...string) (string, *os.ProcessState) {
	f.t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(f.t.Context(), f.path, slices.Concat(args, f.databaseFlags(), []string{"--timeout", "10m"})...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	require.NoError(f.t, err, "%v: %.2000s%.2000s", args, stderr.String(), out)
	return string(out), cmd.ProcessState
}

// Apply applies specs with the CLI. It waits for ovn-northd, if there is one.
func (f *Fixture) Apply(specs string) {
	f.t.Helper()
	args := []string{"apply", "-f", "-"}
	if f.Sandbox.SB() != "" {
		args = append(args, "--wait=sb")
	}
	f.Run(specs, args...)
}

// AddCloudVPCs applies CloudSpecs(first, end). It does not wait for ovn-northd.
func (f *Fixture) AddCloudVPCs(first, end int) {
	f.t.Helper()
	const vpcsPerApply = 100 // bounds the memory of the CLI
	for ; first < end; first += vpcsPerApply {
		f.Run(CloudSpecs(first, min(first+vpcsPerApply, end)), "apply", "-f", "-")
	}
}

// Server is a running server with a client that does not retry.
type Server struct {
	*client.Client
	Process *program.Server
	t       testing.TB
}

// Serve starts a server with further flags, and waits until it is ready. The drift check is off,
// because it would add to the counts.
func (f *Fixture) Serve(flags ...string) Server {
	s := f.serveWithDefaults(append([]string{"--drift=off"}, flags...)...)
	if f.proxy != nil {
		f.waitForCache(s)
	}
	return s
}

// waitForCache waits until a server answers from its cache. A server is ready a moment earlier, and
// a request in that moment would read the database instead.
func (f *Fixture) waitForCache(s Server) {
	require.Eventually(f.t, func() bool {
		before := f.proxy.countOperations()
		_, err := s.Process.Get(f.t.Context(), "/readyz")
		return err == nil && f.proxy.countOperations() == before
	}, testflag.Scale(time.Minute), 10*time.Millisecond)
}

// serveWithDefaults is like Serve, but leaves the drift check on.
func (f *Fixture) serveWithDefaults(flags ...string) Server {
	process := program.Serve(f.t, f.path, append(f.databaseFlags(), flags...)...)
	c, err := client.New(client.Options{URL: process.URL(), MaxAttempts: 1})
	require.NoError(f.t, err)
	f.t.Cleanup(c.Close)
	return Server{c, process, f.t}
}

// AttachmentID returns the ID of the attachment that Attach creates for n.
func AttachmentID(n int) model.ID {
	return model.ID{Kind: model.KindAttachment, VPC: VPC, Name: fmt.Sprint("new-", n)}
}

// Attach creates an attachment in Tier. It is safe for concurrent use.
func (s Server) Attach(n int, wait api.Wait) error {
	r := model.Placeholder(AttachmentID(n)).WithSpec(&model.AttachmentSpec{Tier: Tier})
	stored, err := s.Create(s.t.Context(), r, client.CreateOptions{Wait: wait})
	if err == nil && stored.Pending != nil {
		return fmt.Errorf("%s did not reach %s in time", r.ID(), wait)
	}
	return err
}

// FloatingIPs returns the specs of a gateway of VPC with count floating IPs. fip-0 is held, and each
// other fip-N is assigned to vm-N.
func FloatingIPs(count int) string {
	const document = "---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s}, spec: {%s}}\n"
	var text strings.Builder
	fmt.Fprintf(&text, document, "ExternalNetwork", "public", "physicalNetwork: p, cidrs: [198.18.0.0/16], chassis: [a, b]")
	fmt.Fprintf(&text, document, "Gateway", "internet, vpc: "+VPC, "network: public")
	fmt.Fprintf(&text, document, "FloatingIP", "fip-0, vpc: "+VPC, "address: "+heldAddress)
	for i := 1; i < count; i++ {
		fmt.Fprintf(&text, document, "FloatingIP", fmt.Sprintf("fip-%d, vpc: %s", i, VPC), fmt.Sprint("attachment: vm-", i))
	}
	return text.String()
}

// heldAddress is the address of fip-0.
const heldAddress = "198.18.0.9"

// Assign assigns fip-0 to an attachment, or releases it to the held state for "".
func (s Server) Assign(attachment string, wait api.Wait) {
	r := model.Placeholder(model.ID{Kind: model.KindFloatingIP, VPC: VPC, Name: "fip-0"})
	stored, err := s.Put(s.t.Context(), r.WithSpec(&model.FloatingIPSpec{Attachment: attachment}), client.WriteOptions{Wait: wait})
	require.NoError(s.t, err)
	require.Nil(s.t, stored.Pending)
}
