package bench

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/cost"
)

// measureGrowth measures the shapes whose cost can grow with the square of their size.
func (s *suite) measureGrowth(b *testing.B) {
	b.Run("mesh", s.measureMesh)
	b.Run("plan", s.measureFirstPlans)
	b.Run("peer", s.measurePeerLines)
	b.Run("pairs", s.measureReachByAttachment)
	b.Run("file", s.measureLargeFiles)
}

// specBuilder collects YAML documents.
type specBuilder struct{ strings.Builder }

func (w *specBuilder) addVPC(name, cidr string) {
	fmt.Fprintf(w, "---\n{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: %s}, spec: {cidrs: [%s]}}\n", name, cidr)
}

func (w *specBuilder) add(kind, vpc, name, spec string, args ...any) {
	fmt.Fprintf(w, "---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s, vpc: %s}, spec: {%s}}\n",
		kind, name, vpc, fmt.Sprintf(spec, args...))
}

func cpuOf(state *os.ProcessState) samples {
	return samples{(state.UserTime() + state.SystemTime()).Seconds()}
}

// measureMesh compares the checks for drift with verify, which reads the same rows.
func (s *suite) measureMesh(b *testing.B) {
	vpcs := scale(30)
	var specs specBuilder
	for i := range vpcs {
		name := fmt.Sprint("app-", i)
		specs.addVPC(name, fmt.Sprintf("10.%d.0.0/16", i))
		specs.add("Tier", name, "web", "cidrs: [10.%d.0.0/24]", i)
		specs.add("Attachment", name, "web-1", "tier: web")
		specs.add("Attachment", name, "web-2", "tier: web")
		specs.add("Expectation", name, "private", "from: outside, to: web, expect: deny")
		for k := range vpcs {
			if k != i {
				specs.add("Peering", name, fmt.Sprint("app-", k), "peer: app-%d", k)
			}
		}
	}
	f := cost.NewFixture(b, s.path, withNorthd)
	f.Apply(specs.String())

	suffix := fmt.Sprintf(" of %d meshed VPCs, CPU time against verify", vpcs)
	_, verify := f.Run("", "verify")
	for _, command := range []string{"drift", "doctor"} {
		_, state := f.Run("", command)
		s.addTimes(command+suffix, cpuOf(state), cpuOf(verify), 2)
	}
	s.addTimes("server's drift pass"+suffix, measureDriftPass(b, f), cpuOf(verify), 2)
}

// measureDriftPass returns the CPU time of a server from the end of its first pass to the end of its second.
func measureDriftPass(b *testing.B, f *cost.Fixture) samples {
	server := f.Serve("--drift=report", "--drift-interval=2s")
	var lastEnd float64
	waitForPass := func() (cpuSeconds float64) {
		previous := lastEnd
		for lastEnd == previous {
			time.Sleep(500 * time.Millisecond) // each request adds to the CPU time
			metrics, err := server.Process.Metrics(b.Context())
			require.NoError(b, err)
			require.Zero(b, metrics["ovn_vpc_drift_check_errors_total"])
			lastEnd = metrics["ovn_vpc_drift_last_check_timestamp_seconds"]
		}
		return process(server.Process.PID()).readCPUSeconds(b)
	}

	start := waitForPass()
	return samples{waitForPass() - start}
}

// measureFirstPlans plans new VPCs in which every tier, or every security group, reaches all others.
func (s *suite) measureFirstPlans(b *testing.B) {
	count := min(scale(250), 250)
	var tiers, groups specBuilder
	tiers.addVPC("v", "10.0.0.0/16")
	groups.addVPC("v", "10.0.0.0/16")
	groups.add("Tier", "v", "web", "cidrs: [10.0.0.0/20], acl: default-allow")
	for i := range count {
		name := fmt.Sprint("app-", i)
		tiers.add("ACL", "v", name, "rules: [{protocol: tcp, ports: [%d]}]", 8000+i)
		tiers.add("Tier", "v", name, "cidrs: [10.0.%d.0/24], acl: %s", i, name)
		groups.add("SecurityGroup", "v", name, "rules: [{protocol: tcp, ports: [%d]}]", 8000+i)
		groups.add("Attachment", "v", name, "tier: web, securityGroups: [%s]", name)
	}

	f := cost.NewFixture(b, s.path, withoutNorthd)
	measure := func(noun, specs string) {
		out, state := f.Run(specs, "plan", "-f", "-")
		require.Contains(b, out, "tcp 8000")
		s.addSize(fmt.Sprintf("first plan of %d %s, CPU time", count, noun), cpuOf(state)[0], 2, "s")
	}
	measure("tiers", tiers.String())
	measure("security groups", groups.String())
}

// measurePeerLines plans a tier with one rule, in a VPC whose peer has its guests in security groups.
func (s *suite) measurePeerLines(b *testing.B) {
	const groups = 10
	guests := scale(300)
	var specs, added specBuilder
	specs.addVPC("hub", "10.0.0.0/16")
	specs.addVPC("app", "10.1.0.0/16")
	specs.add("Peering", "hub", "app", "peer: app")
	specs.add("Peering", "app", "hub", "peer: hub")
	specs.add("Tier", "hub", "all", "cidrs: [10.0.0.0/20], acl: default-allow")
	for i := range groups {
		specs.add("SecurityGroup", "hub", fmt.Sprint("group-", i), "rules: [{protocol: tcp, ports: [%d]}]", 8000+i)
	}
	for i := range guests {
		specs.add("Attachment", "hub", fmt.Sprint("vm-", i), "tier: all, securityGroups: [group-%d]", i%groups)
	}
	added.add("ACL", "app", "web", "defaults: {egress: deny}, rules: [{protocol: tcp, ports: [443]}]")
	added.add("Tier", "app", "web", "cidrs: [10.1.1.0/24], acl: web")

	f := cost.NewFixture(b, s.path, withoutNorthd)
	f.Apply(specs.String())
	out, _ := f.Run(added.String(), "plan", "-f", "-")
	characters := 0
	for line := range strings.Lines(out) {
		if strings.Contains(line, "peer/hub ->") {
			characters += len(line)
		}
	}
	require.Positive(b, characters)
	s.addSize(fmt.Sprintf("plan's lines for one rule and a peer of %d members", guests), float64(characters), 200, "characters")
}

// measureReachByAttachment asks for all pairs of one tier's guests. The first two sizes are just below
// the limit on the result, and the third is refused.
func (s *suite) measureReachByAttachment(b *testing.B) {
	for _, c := range []struct {
		guests int
		output string
	}{{scale(220), "json"}, {scale(560), "table"}, {scale(1000), "table"}} {
		var specs specBuilder
		specs.addVPC("v", "10.0.0.0/16")
		specs.add("Tier", "v", "web", "cidrs: [10.0.0.0/20], acl: default-allow")
		for i := range c.guests {
			specs.add("Attachment", "v", fmt.Sprint("vm", i), "tier: web")
		}

		name := fmt.Sprintf("reach --by attachment -o %s, %d guests", c.output, c.guests)
		s.measurePeakMemory(b, name, specs.String(), "reach", "--by", "attachment", "-o", c.output)
	}
}

// measureLargeFiles validates a file of many resources, and a file with as many values as its size permits.
func (s *suite) measureLargeFiles(b *testing.B) {
	size := scale(30_000_000)
	var specs specBuilder
	for i := 0; specs.Len() < size; i++ {
		vpc := fmt.Sprint("app-", i)
		specs.addVPC(vpc, "10.0.0.0/16")
		specs.add("Tier", vpc, "web", "cidrs: [10.0.0.0/20], acl: default-allow")
		for k := range 1000 {
			specs.add("Attachment", vpc, fmt.Sprint("virtual-machine-", k),
				"tier: web, addresses: [10.0.%d.%d], mac: '02:00:00:00:%02x:%02x', interfaceID: 00000000-0000-4000-8000-%06d%06d",
				1+k/250, k%250, k/256, k%256, i, k)
		}
	}

	suffix := fmt.Sprintf(", %.1f MB", float64(size)/1e6)
	s.measurePeakMemory(b, "validate attachments"+suffix, specs.String(), "validate")
	s.measurePeakMemory(b, "validate one list of digits"+suffix, "a: ["+strings.Repeat("1,", size/2)+"]", "validate")
}

// measurePeakMemory runs a command on some specs, without a database. The command may refuse the specs.
func (s *suite) measurePeakMemory(b *testing.B, name, specs string, args ...string) {
	const exitRefused = 3
	cmd := exec.CommandContext(b.Context(), s.path, append(args, "-f", "-", "--timeout", "10m")...)
	cmd.Stdin = strings.NewReader(specs)
	outcome := "answered"
	if err := cmd.Run(); err != nil {
		require.Equal(b, exitRefused, cmd.ProcessState.ExitCode(), err)
		outcome = "refused"
	}

	peakMB := float64(cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss) * 1024 / 1e6
	s.addSize(name+", "+outcome, peakMB, 1000, "MB")
}
