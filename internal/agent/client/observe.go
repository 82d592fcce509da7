package client

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strconv"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// maxHitsBytes leaves room for about 50,000 ACL rows in the tiers of one VPC on one chassis.
const maxHitsBytes = 8 << 20

// maxConnectionsBytes leaves room for all connections that an agent keeps of one VPC.
const maxConnectionsBytes = 8 << 20

// ReadDrops asks agents for the denied packets of a VPC. after returns the position that the caller has read
// on a chassis, or 0. It omits the same agents as ReadStatus.
func (c *Client) ReadDrops(
	ctx context.Context, urls map[string]string, vpc string, after func(chassis string) uint64,
) Answers[api.AgentDrops] {
	return getAll(ctx, c, urls, request[api.AgentDrops]{
		path: func(chassis string) string {
			return api.AgentDropsPath + "?" + url.Values{"vpc": {vpc}, "after": {strconv.FormatUint(after(chassis), 10)}}.Encode()
		},
		maxBytes: maxBodyBytes,
		check:    checkDrops,
	})
}

// checkDrops rejects incomplete packets, and makes the texts safe to show. For an enumeration of package model, it
// only checks that a value is present, because model.ParseEnums has rejected invalid values.
func checkDrops(drops *api.AgentDrops) error {
	for i, drop := range drops.Items {
		hasAddresses := drop.Source.IsValid() && drop.Destination.IsValid()
		hasZone := drop.Source.Zone()+drop.Destination.Zone() != "" // as in fe80::1%eth0
		if !hasAddresses || hasZone || drop.Protocol == "" || drop.Direction == "" || drop.Action == "" {
			return errors.New("a packet is incomplete")
		}
		drops.Items[i].Attachment = sanitize(drop.Attachment)
		drops.Items[i].Row = sanitize(drop.Row)
	}

	for _, loss := range drops.Lost {
		if !slices.Contains([]api.LossReason{api.LossRateLimit, api.LossOverflow, api.LossInterrupted}, loss.Reason) {
			return errors.New("a loss has an unknown reason")
		}
	}
	return nil
}

// ReadHits asks agents for the counters of a VPC. It omits the same agents as ReadStatus.
func (c *Client) ReadHits(ctx context.Context, urls map[string]string, vpc string) Answers[api.AgentHits] {
	return getAll(ctx, c, urls, request[api.AgentHits]{
		path:     func(string) string { return api.AgentHitsPath + "?" + url.Values{"vpc": {vpc}}.Encode() },
		maxBytes: maxHitsBytes,
		check:    func(*api.AgentHits) error { return nil }, // no text of the answer is shown
	})
}

// ReadConnections asks agents for the recorded connections of a VPC. It omits the same agents as ReadStatus.
func (c *Client) ReadConnections(ctx context.Context, urls map[string]string, vpc string) Answers[api.AgentConnections] {
	return getAll(ctx, c, urls, request[api.AgentConnections]{
		path:     func(string) string { return api.AgentConnectionsPath + "?" + url.Values{"vpc": {vpc}}.Encode() },
		isSlow:   true,
		maxBytes: maxConnectionsBytes,
		check:    checkConnections,
	})
}

func checkConnections(connections *api.AgentConnections) error {
	for i, port := range connections.Ports {
		connections.Ports[i].Attachment = sanitize(port.Attachment)
		for _, c := range port.Items {
			hasAddresses := c.Client.IsValid() && c.Server.BitLen() == c.Client.BitLen()
			hasZone := c.Client.Zone()+c.Server.Zone()+c.Via.Addr().Zone() != ""
			hasProtocol := c.Protocol != "" && c.Protocol != model.ProtoAll
			if !hasAddresses || hasZone || !hasProtocol || c.State.Strength() == 0 {
				return errors.New("a connection is incomplete")
			}
		}
	}
	return nil
}
