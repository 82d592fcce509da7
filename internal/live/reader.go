package live

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	agentclient "github.com/ovn-vpc/ovn-vpc/internal/agent/client"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// Southbound is the part of the southbound database that says where a VPC runs.
type Southbound interface {
	ReadBindings(ctx context.Context, portsByVPC map[string][]string) (map[string]sbdb.Binding, error)
	ListGuestChassis(ctx context.Context, vpcs []string) ([]string, error)
	ReadHostnames(ctx context.Context) (map[string]string, error)
	ReadChassisConfigs(ctx context.Context, chassis []string) (map[string]sbdb.ChassisConfig, error)
	FindDatapaths(ctx context.Context, names []string) (map[string]string, error)
}

// Reader reads the traffic of one installation. It keeps no state, and is safe for concurrent use.
// Its methods return an *api.NotFoundError for an unknown VPC.
type Reader struct {
	Source analysis.Source
	SB     Southbound
	Agents *agentclient.Client
	Owner  string
	// HideHosts omits why an agent has failed, because that can name the addresses of hypervisors,
	// and the names of the chassis that run only the guests of peers.
	HideHosts bool
	Now       func() time.Time
}

// placement says where the guests of a VPC run, and maps OVN's identifiers to its resources. Each query reads it first.
type placement struct {
	vpc       string
	graph     *model.Graph
	createdAt time.Time // of the VPC

	// tiers has the names of the tiers, by the UUID of their datapaths.
	tiers map[string]string
	// holders has the names of the attachments, by their addresses.
	holders map[netip.Addr]string

	// guestTiers has the tiers with guests on each chassis.
	guestTiers map[string]map[string]bool
	// chassisOf has the chassis on which each attachment runs, or else is requested. stopped has the other attachments.
	chassisOf map[string]string
	stopped   []string

	// peerChassis has the chassis that run guests of the VPC's peers, but none of its own. addPeerChassis fills it.
	peerChassis []string

	// agents has the URL of the agent of each chassis in guestTiers and peerChassis. withoutAgent has the other such chassis.
	agents       map[string]string
	withoutAgent []api.Unanswered

	// otherAgents has the URL of each further agent that observes. It may still have the packets of a guest that has
	// been deleted or moved, or whose peering has ended. addOtherAgents fills it.
	otherAgents map[string]string
}

func (r *Reader) readPlacement(ctx context.Context, vpc string) (*placement, error) {
	id := model.VPCID(vpc)
	if !id.HasValidNames() {
		return nil, &api.NotFoundError{ID: id}
	}

	graph, _, err := r.Source.Preview(ctx, nil, vpc)
	if err != nil {
		return nil, err
	}
	if graph.Get(id) == nil {
		return nil, &api.NotFoundError{ID: id}
	}

	p := &placement{vpc: vpc, graph: graph, tiers: map[string]string{}, agents: map[string]string{}, holders: indexAddresses(graph, vpc)}
	p.createdAt = graph.Get(id).CreationTime
	if err := r.findDatapaths(ctx, p); err != nil {
		return nil, fmt.Errorf("reading the datapaths of VPC %s: %w", vpc, err)
	}
	if err := r.findGuests(ctx, p); err != nil {
		return nil, fmt.Errorf("reading the chassis of VPC %s: %w", vpc, err)
	}
	return p, nil
}

// checkNames rejects a misspelled filter, whose empty result would suggest that there is no such traffic. Either name may be "".
func (p *placement) checkNames(tier, attachment string) error {
	for _, id := range []model.ID{{Kind: model.KindTier, VPC: p.vpc, Name: tier}, {Kind: model.KindAttachment, VPC: p.vpc, Name: attachment}} {
		if id.Name != "" && p.graph.Get(id) == nil {
			return &api.NotFoundError{ID: id}
		}
	}
	return nil
}

func indexAddresses(graph *model.Graph, vpc string) map[netip.Addr]string {
	holders := map[netip.Addr]string{}
	for _, r := range graph.InScope(vpc) {
		if spec, isAttachment := r.Spec.(*model.AttachmentSpec); isAttachment {
			for _, address := range spec.Addresses {
				holders[address] = r.Metadata.Name
			}
		}
	}
	return holders
}

func (r *Reader) findDatapaths(ctx context.Context, p *placement) error {
	tiers := map[string]string{} // by the name of the switch
	for _, tier := range model.List(p.graph, p.vpc, model.KindTier) {
		tiers[translate.SwitchName(p.vpc, tier.Metadata.Name)] = tier.Metadata.Name
	}

	switches, err := r.SB.FindDatapaths(ctx, slices.Sorted(maps.Keys(tiers)))
	if err != nil {
		return err
	}
	for datapath, name := range switches {
		p.tiers[datapath] = tiers[name]
	}
	return nil
}

// findGuests finds the chassis of the attachments, and their agents. OVN applies the rules there, in both directions.
func (r *Reader) findGuests(ctx context.Context, p *placement) error {
	attachments := map[string]*model.Resource{} // by the name of the port
	for _, resource := range p.graph.InScope(p.vpc) {
		if spec, isAttachment := resource.Spec.(*model.AttachmentSpec); isAttachment {
			attachments[spec.InterfaceID] = resource
		}
	}
	bindings, err := r.SB.ReadBindings(ctx, map[string][]string{p.vpc: slices.Collect(maps.Keys(attachments))})
	if err != nil {
		return err
	}

	p.guestTiers = map[string]map[string]bool{}
	p.chassisOf = map[string]string{}
	for port, binding := range bindings {
		attachment := attachments[port]
		if chassis := cmp.Or(binding.Chassis, binding.RequestedChassis); chassis != "" {
			p.chassisOf[attachment.Metadata.Name] = chassis
		} else {
			p.stopped = append(p.stopped, attachment.Metadata.Name)
		}

		// The requested chassis still has the counters of a guest that is stopped.
		for _, chassis := range append(binding.AdditionalChassis, binding.Chassis, binding.RequestedChassis) {
			if p.guestTiers[chassis] == nil {
				p.guestTiers[chassis] = map[string]bool{}
			}
			p.guestTiers[chassis][attachment.Spec.(*model.AttachmentSpec).Tier] = true
		}
	}
	delete(p.guestTiers, "") // of the ports that are not bound

	return r.findAgents(ctx, p, slices.Sorted(maps.Keys(p.guestTiers)))
}

// addPeerChassis adds the chassis of the peers' guests, on which the VPC's ingress rules deny the first packet of a connection.
func (r *Reader) addPeerChassis(ctx context.Context, p *placement) error {
	var peers []string
	for _, link := range model.PeerLinks(p.graph, p.vpc) {
		peers = append(peers, link.Remote.VPC)
	}
	names, err := r.SB.ListGuestChassis(ctx, peers)
	if err != nil {
		return fmt.Errorf("reading the chassis of the peers of VPC %s: %w", p.vpc, err)
	}

	p.peerChassis = slices.DeleteFunc(names, func(chassis string) bool { return p.guestTiers[chassis] != nil })
	return r.findAgents(ctx, p, p.peerChassis)
}

// addOtherAgents adds the agents of all remaining chassis, because nothing records where guests have run.
func (r *Reader) addOtherAgents(ctx context.Context, p *placement) error {
	hostnames, err := r.SB.ReadHostnames(ctx)
	if err != nil {
		return fmt.Errorf("listing the chassis: %w", err)
	}
	names := slices.DeleteFunc(slices.Collect(maps.Keys(hostnames)), func(chassis string) bool {
		return p.guestTiers[chassis] != nil || slices.Contains(p.peerChassis, chassis)
	})

	others := &placement{agents: map[string]string{}}
	if err := r.findAgents(ctx, others, names); err != nil {
		return fmt.Errorf("finding the agents: %w", err)
	}
	p.otherAgents = others.agents
	return nil
}

// isOther reports whether a chassis runs no guest that can send to the VPC, but has an agent.
func (p *placement) isOther(chassis string) bool { return p.otherAgents[chassis] != "" }

// countCurrent counts the chassis that run a guest which can send to the VPC. The old counters
// of a former host must not hide that none of the present hosts has answered.
func (p *placement) countCurrent(chassis iter.Seq[string]) (count int) {
	for name := range chassis {
		if !p.isOther(name) {
			count++
		}
	}
	return count
}

// listAllAgents returns the union of agents and otherAgents.
func (p *placement) listAllAgents() map[string]string {
	all := maps.Clone(p.agents)
	maps.Copy(all, p.otherAgents)
	return all
}

// These texts stand for the name of a chassis that could tell a tenant where the guests of another tenant run, or have run.
const (
	hiddenChassis       = "(of a peer)"
	hiddenFormerChassis = "(of a former guest)"
)

// displayChassis returns the name that the caller may see for a chassis.
func (r *Reader) displayChassis(p *placement, chassis string) string {
	switch {
	case r.HideHosts && slices.Contains(p.peerChassis, chassis):
		return hiddenChassis
	case r.HideHosts && p.isOther(chassis):
		return hiddenFormerChassis
	}
	return chassis
}

// findAgents finds out which agents can be asked on some chassis.
func (r *Reader) findAgents(ctx context.Context, p *placement, names []string) error {
	if len(names) == 0 {
		return nil
	}
	configs, err := r.SB.ReadChassisConfigs(ctx, names)
	if err != nil {
		return err
	}

	for _, chassis := range names {
		agent, isAnnounced := sbdb.FindAgent(configs[chassis][sbdb.CMSOptions], r.Owner)
		accessErr := r.Agents.CheckAccess(ctx, chassis, agent.URL)
		var problem string
		switch {
		case !isAnnounced:
			problem = "no agent runs there; start ovn-vpc-agent.service on that host"
		case !slices.Contains(agent.Services, sbdb.ServiceObserve):
			problem = fmt.Sprintf("the agent does not record traffic; add %s to the agent's --services", sbdb.ServiceObserve)
		case accessErr != nil:
			problem = accessErr.Error()
		default:
			p.agents[chassis] = agent.URL
			continue
		}
		p.withoutAgent = append(p.withoutAgent, api.Unanswered{Chassis: chassis, Reason: problem})
	}
	return nil
}

// findTiersOn returns the tiers with guests on some chassis.
func (p *placement) findTiersOn(chassis []api.Unanswered) map[string]bool {
	tiers := map[string]bool{}
	for _, u := range chassis {
		maps.Copy(tiers, p.guestTiers[u.Chassis])
	}
	return tiers
}

// listUnanswered returns the chassis whose answer is missing or incomplete, sorted by name. Both maps have
// a reason for each chassis. failures has the errors of requests to agents, which can name the addresses of
// hypervisors. gaps has the Reader's own findings about the VPC, which a tenant may read too.
func (r *Reader) listUnanswered(p *placement, failures, gaps map[string]string) []api.Unanswered {
	all := slices.Clone(p.withoutAgent)
	for chassis, reason := range failures {
		if !p.isOther(chassis) { // one failed host must not raise a warning in every VPC
			all = append(all, api.Unanswered{Chassis: chassis, Reason: reason})
		}
	}
	if r.HideHosts {
		for i := range all {
			all[i].Reason = "the agent is not available"
		}
	}

	for chassis, reason := range gaps {
		all = append(all, api.Unanswered{Chassis: chassis, Reason: reason})
	}
	for i := range all {
		all[i].Chassis = r.displayChassis(p, all[i].Chassis)
	}
	slices.SortFunc(all, func(a, b api.Unanswered) int { return strings.Compare(a.Chassis, b.Chassis) })
	return all
}
