package client

import (
	"context"
	"net/http"

	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Chassis probes the chassis and returns them, sorted by name. It requires access to all VPCs.
func (c *Client) Chassis(ctx context.Context) ([]api.Chassis, error) {
	var list api.ChassisList
	err := c.sendAndDecode(ctx, request{method: http.MethodGet, path: "/v1/chassis", readOnly: true}, &list)
	return list.Items, err
}

// Capacity returns the usage of OVN's tunnel keys. It requires access to all VPCs.
func (c *Client) Capacity(ctx context.Context) (api.Capacity, error) {
	var capacity api.Capacity
	err := c.sendAndDecode(ctx, request{method: http.MethodGet, path: "/v1/capacity", readOnly: true}, &capacity)
	return capacity, err
}

// Doctor checks the installation as the server sees it. It requires access to all VPCs.
func (c *Client) Doctor(ctx context.Context) (*api.DoctorReport, error) {
	report := &api.DoctorReport{}
	if err := c.sendAndDecode(ctx, request{method: http.MethodGet, path: "/v1/doctor", readOnly: true}, report); err != nil {
		return nil, err
	}
	return report, nil
}
