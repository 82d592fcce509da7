package engine_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/oracle"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// Each case merges a random commit of two teams, then another, and then reverts that. An orchestrator runs guests in the same VPCs.
func TestRevertingACommitOfTwoTeamsOpensNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	for i := range testflag.Cases(8, 200) {
		seed := testflag.Seed() + uint64(i)
		f.run(fmt.Sprint(seed), publicNetwork(10, 200), func(t *testing.T, f *fixture) {
			repository := &teamRepository{random: rand.New(rand.NewPCG(seed, 0)), choices: map[string]string{}}
			first := repository.commit()
			second := repository.commit()
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("first commit:\n%s\nsecond commit:\n%s", first, second)
				}
			})

			f.merge(repository.random, first)
			f.startGuests("early")
			specs := f.export()
			allowed := f.listAllowedTraffic()

			f.merge(repository.random, second)
			f.startGuests("late")
			specsOfSecond := f.export()

			f.merge(repository.random, first)
			require.Equal(t, encode(t, selectGuests(specs, "early")), encode(t, selectGuests(f.export(), "early")))
			require.Equal(t, listIPv4Identities(specsOfSecond, "late"), listIPv4Identities(f.export(), "late"))

			f.delete("FloatingIP a/late", "FloatingIP b/late", "Attachment a/late", "Attachment b/late")
			require.Equal(t, allowed, f.listAllowedTraffic())
			if !hasTakenAddress(specs, specsOfSecond) {
				require.Equal(t, encode(t, specs), encode(t, f.export()))
			}

			report, err := f.Drift(f.ctx, "", false, api.WaitNone)
			require.NoError(t, err)
			require.Empty(t, report.Findings)
		})
	}
}

var (
	teams      = []string{"app", "net"}
	sharedVPCs = []string{"a", "b"}
)

// teamFiles maps the name of a team to the text of its files.
type teamFiles map[string]string

// teamRepository generates the files of two teams. The team "net" has the structure of both VPCs, and either team can have a guest.
type teamRepository struct {
	random  *rand.Rand
	choices map[string]string
}

// choose returns the same option for a topic until a commit forgets that choice.
func (r *teamRepository) choose(topic string, options ...string) string {
	if _, isChosen := r.choices[topic]; !isChosen {
		r.choices[topic] = oracle.Pick(r.random, options...)
	}
	return r.choices[topic]
}

func (r *teamRepository) has(topic string) bool { return r.choose(topic, "yes", "no") == "yes" }

// commit makes about half of the choices again, and returns the resulting files.
func (r *teamRepository) commit() teamFiles {
	for _, topic := range slices.Sorted(maps.Keys(r.choices)) {
		if oracle.Chance(r.random, 50) {
			delete(r.choices, topic)
		}
	}

	files := teamFiles{}
	for i, name := range sharedVPCs {
		files["net"] += r.writeStructure(name, i+1)
		r.addGuest(files, name+"/www", 2201)
		r.addGuest(files, name+"/job", 2202)
	}
	if r.has("peering") {
		files["net"] += link("a", "b")
	}
	return files
}

// writeStructure returns a VPC with three tiers. The third tier can get another name, and keeps its guest and its load balancer.
func (r *teamRepository) writeStructure(name string, number int) string {
	cidrs := func(subnet, bits4, bits6 int) string {
		text := fmt.Sprintf("10.%d.%d.0/%d", number, subnet, bits4)
		if r.has(name + " IPv6") {
			text += fmt.Sprintf(`, "fd00:%d:0:%d::/%d"`, number, subnet, bits6)
		}
		return text
	}
	in := name + "/"
	storage := r.choose(in+"storage tier", "db", "data")
	ports := r.choose(in+"open ports", "80", "22, 80")

	return vpc(name, cidrs(0, 16, 48)) + gateway(in+"internet") +
		acl(in+"back", "number: 10, protocol: tcp, ports: ["+ports+"], tiers: [web]") +
		securityGroup(in+"pool", "protocol: tcp, ports: ["+ports+"], cidrs: [0.0.0.0/0]") +
		tier(in+"web", cidrs(1, 24, 64), "acl: default-allow") +
		tier(in+"back", cidrs(2, 24, 64), "acl: back") +
		tier(in+storage, cidrs(3, 24, 64), "acl: back") +
		attachment(in+"sql", storage) +
		internalBalancer(in+"names", storage, "backends: [sql]") +
		publicBalancer(in+"front", r.choose(in+"backends", "backends: [sql]", "backendGroup: pool"))
}

// addGuest may add a guest to the files of either team, and its port forward to those of "app".
func (r *teamRepository) addGuest(files teamFiles, name string, port int) {
	team := r.choose(name+" team", "app", "net", "nobody")
	if team == "nobody" {
		return
	}

	files[team] += attachment(name, r.choose(name+" tier", "web", "back"), r.choose(name+" groups", "", "securityGroups: [pool]"))
	if r.has(name + " port forward") {
		files["app"] += portForward(name, fmt.Sprint(port), id("Attachment "+name).Name, "targetPorts: [22]")
	}
}

// merge runs the job of each team, in random order. A job that needs the other team's change fails, and runs again.
func (f *fixture) merge(random *rand.Rand, files teamFiles) {
	f.t.Helper()
	first := random.IntN(len(teams))
	queue := []string{teams[first], teams[1-first]}
	for attempt := 1; len(queue) > 0; attempt++ {
		team := queue[0]
		queue = queue[1:]

		_, err := f.as(team).tryPruneIn(files[team], sharedVPCs...)
		isRejected := hasErrorType[*api.InvalidError](err)
		areBothRejected := isRejected && attempt == 2 && len(queue) > 0
		switch {
		case isRejected && attempt == 1:
			queue = append(queue, team)
		case areBothRejected:
			// Each job needs the other. For example, "net" deletes the guest of a port forward that "app" removes,
			// and "app" forwards a port to a new guest of "net". The teams have to split such a commit.
			f.deletePortForwards()
			queue = []string{"net", "app"}
		default:
			require.NoError(f.t, err, "the job of %s", team)
		}
	}
}

// deletePortForwards deletes the only resources of "app" that can keep the job of "net" from running.
func (f *fixture) deletePortForwards() {
	f.t.Helper()
	for _, r := range f.export() {
		if r.Kind == model.KindPortForward {
			f.delete(r.ID().String())
		}
	}
}

// startGuests creates a guest with a floating IP in each VPC, as an orchestrator does.
func (f *fixture) startGuests(name string) {
	f.t.Helper()
	orchestrator := f.as("orchestrator")
	for _, vpcName := range sharedVPCs {
		ref := vpcName + "/" + name
		require.NoError(f.t, attaching(ref, "web", "securityGroups: [pool], chassis: a")(orchestrator))
		require.NoError(f.t, editing(create(floatingIP(ref, "attachment: "+name)))(orchestrator))
	}
}

// selectGuests returns the resources of startGuests.
func selectGuests(resources []*model.Resource, name string) []*model.Resource {
	return slices.DeleteFunc(slices.Clone(resources), func(r *model.Resource) bool { return r.Metadata.Name != name })
}

// listIPv4Identities describes the resources of startGuests without the IPv6 addresses, which go with their tier's prefix.
func listIPv4Identities(resources []*model.Resource, name string) (identities []string) {
	for _, r := range selectGuests(resources, name) {
		switch spec := r.Spec.(type) {
		case *model.AttachmentSpec:
			identities = append(identities, fmt.Sprint(r.ID(), spec.Tier, spec.Addresses[0], spec.MAC, spec.SecurityGroups, spec.Chassis))
		case *model.FloatingIPSpec:
			identities = append(identities, fmt.Sprint(r.ID(), spec.Address, spec.Attachment))
		}
	}
	return identities
}

// listAllowedTraffic returns the protocols and ports between all guests, peers and the outside. It has no addresses,
// because a guest whose address someone has taken gets another.
func (f *fixture) listAllowedTraffic() map[string]api.Protocols {
	report, err := f.Analyzer().Reach(f.ctx, nil, api.ReachOptions{By: api.EndpointAttachment})
	require.NoError(f.t, err)

	allowed := map[string]api.Protocols{}
	for _, result := range report.VPCs {
		for _, path := range result.Paths {
			allowed[fmt.Sprint(result.VPC, ": ", path.From, " -> ", path.To)] = path.Protocols
		}
	}
	require.NotEmpty(f.t, allowed)
	return allowed
}
