package api

// AgentStatusPath is the route of an agent's API that returns an AgentStatus.
const AgentStatusPath = "/v1/status"

// AgentStatus is the state of the agent on one hypervisor.
type AgentStatus struct {
	Version  string      `json:"version"`
	Services []string    `json:"services"`
	Plugs    []AgentPlug `json:"plugs"`
}

// AgentPlug is an attachment whose interface an agent has created, or has failed to create.
type AgentPlug struct {
	Attachment string `json:"attachment"` // VPC/NAME
	State      string `json:"state"`      // plugging, plugged, unplugging or failed
	Error      string `json:"error,omitempty"`
}
