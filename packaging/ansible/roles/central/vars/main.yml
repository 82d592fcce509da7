---
central_is_clustered: "{{ groups.central | length > 1 }}"
central_peers: "{{ ovn_vpc_central_addresses | reject('eq', ovn_vpc_address) | list }}"

# The election timers are in milliseconds. See docs/how-to/sizing.md.
central_databases:
  nb: {name: OVN_Northbound, raft_port: 6643, election_timer: 10000, ca: central-ca.pem, listeners: "pssl:6641"}
  sb: {name: OVN_Southbound, raft_port: 6644, election_timer: 16000, ca: both-cas.pem, listeners: "pssl:16642 role=ovn-controller pssl:6642"}
