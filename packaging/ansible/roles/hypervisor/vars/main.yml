---
hypervisor_datapath_type: "{{ 'netdev' if ovn_vpc_datapath == 'userspace' else 'system' }}"

# Open vSwitch prints a map as ["map", [[KEY, VALUE], ...]].
hypervisor_present_settings: "{{ dict((hypervisor_external_ids.stdout | from_json).data[0][0][1]) }}"

# ovs-vsctl prints the line "Default, Limit: 20000", or no such line.
hypervisor_present_limit: "{{ hypervisor_zone_limits.stdout | regex_findall('Default, Limit: ([0-9]+)') | first | default(0) }}"

# The mappings of other networks are the operator's. A former gateway chassis still carries traffic,
# so it keeps its mapping until the role former_gateway has changed the network.
hypervisor_present_mappings: "{{ hypervisor_present_settings['ovn-bridge-mappings'] | default('') | split(',') | select | list }}"
hypervisor_mappings: "{{ (hypervisor_present_mappings + (['physnet1:br-ex'] if ovn_vpc_host_mode != 'none' else [])) | unique }}"

# See ovn-controller(8), and docs/reference/installation.md for the reasons.
hypervisor_default_settings:
  system-id: "{{ inventory_hostname }}"
  ovn-remote: "{{ ovn_vpc_hypervisor_sb }}"
  ovn-remote-probe-interval: "60000"
  ovn-monitor-all: "true"
  ovn-enable-lflow-cache: "{{ 'false' if 'ovn-controller 25.03.0' in hypervisor_version.stdout_lines else 'true' }}"
  ovn-encap-type: "{{ ovn_vpc_encapsulation }}"
  ovn-encap-ip: "{{ ovn_vpc_tunnel_address | split('/') | first }}"
  ovn-bridge-datapath-type: "{{ hypervisor_datapath_type }}"
  ovn-bridge-mappings: "{{ hypervisor_mappings | join(',') }}"
  garp-max-timeout-sec: "10"
hypervisor_settings: "{{ hypervisor_default_settings | combine(ovn_vpc_controller_settings) }}"
