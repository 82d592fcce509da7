package panics

// Task names a kind of work in logs and metrics.
type Task string

// The tasks of the server. See docs/reference/server.md.
const (
	Request  Task = "request"
	Edit     Task = "edit"
	Watch    Task = "watch"
	Expiry   Task = "expiry"
	Drift    Task = "drift"
	Failover Task = "failover"
	Probe    Task = "probe"
	Tokens   Task = "tokens"
	Metrics  Task = "metrics"
)

// The tasks of the agent. See docs/reference/agent.md.
const (
	Startup  Task = "startup"
	Plugs    Task = "plugs"
	Uplinks  Task = "uplinks"
	Routes   Task = "routes"
	DNS      Task = "dns"
	DNSQuery Task = "dns-query"
	Observe  Task = "observe"
	Wake     Task = "wake"
	API      Task = "api"
)

// ListServerTasks returns the tasks whose counts the server exports.
func ListServerTasks() []Task {
	return []Task{Request, Edit, Watch, Expiry, Drift, Failover, Probe, Tokens, Metrics}
}

// ListAgentTasks returns the tasks whose counts the agent exports.
func ListAgentTasks() []Task {
	return []Task{Startup, Plugs, Uplinks, Routes, DNS, DNSQuery, Observe, Wake, API}
}
