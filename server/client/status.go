package client

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Chassis probes the chassis and returns them, sorted by name. It requires access to all VPCs.
func (c *Client) Chassis(ctx context.Context) ([]api.Chassis, error) {
	var list api.ChassisList
	_, err := c.fetchReport(ctx, "/v1/chassis", nil, nil, &list)
	return list.Items, err
}

// Capacity returns the usage of OVN's tunnel keys. It requires access to all VPCs.
func (c *Client) Capacity(ctx context.Context) (api.Capacity, error) {
	var capacity api.Capacity
	_, err := c.fetchReport(ctx, "/v1/capacity", nil, nil, &capacity)
	return capacity, err
}

// Doctor checks the installation as the server sees it. It requires access to all VPCs.
func (c *Client) Doctor(ctx context.Context) (*api.DoctorReport, error) {
	report := &api.DoctorReport{}
	if _, err := c.fetchReport(ctx, "/v1/doctor", nil, nil, report); err != nil {
		return nil, err
	}
	return report, nil
}
