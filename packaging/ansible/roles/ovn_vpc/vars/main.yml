---
# Values that several roles derive from the inventory.

ovn_vpc_is_central: "{{ 'central' in group_names }}"
ovn_vpc_is_hypervisor: "{{ 'hypervisors' in group_names }}"
ovn_vpc_gateways: "{{ groups.gateways | default(groups.hypervisors, true) }}"

# --limit may leave out a central node that is down. These values are valid only in a play that includes the group central.
ovn_vpc_present_central: "{{ groups.central | select('in', ansible_play_hosts_all) | list }}"
ovn_vpc_absent_central: "{{ groups.central | reject('in', ansible_play_hosts_all) | list }}"
ovn_vpc_first_central: "{{ ovn_vpc_present_central | first }}"

# The mode of this host. Distributed floating IPs need the external network on every hypervisor.
ovn_vpc_is_external: >-
  {{ ovn_vpc_is_hypervisor and (inventory_hostname in ovn_vpc_gateways or ovn_vpc_external_network.distributedFloatingIPs | default(false)) }}
ovn_vpc_host_mode: "{{ ovn_vpc_external_mode if ovn_vpc_is_external else 'none' }}"
ovn_vpc_may_forward: "{{ ovn_vpc_is_hypervisor and ovn_vpc_external_mode in ['masqueraded', 'routed'] }}"
ovn_vpc_needs_tunnel_bridge: "{{ ovn_vpc_is_hypervisor and ovn_vpc_datapath == 'userspace' and not ovn_vpc_single_host }}"

# The databases. Port 6642 gives hypervisors restricted access to the southbound database, and port 16642 gives full access.
ovn_vpc_central_addresses: "{{ groups.central | map('extract', hostvars, 'ovn_vpc_address') | list }}"
ovn_vpc_remotes: "ssl:{{ ovn_vpc_central_addresses | join(':PORT,ssl:') }}:PORT"
ovn_vpc_nb: "{{ 'unix:/run/ovn/ovnnb_db.sock' if ovn_vpc_single_host else ovn_vpc_remotes | replace('PORT', '6641') }}"
ovn_vpc_sb: "{{ 'unix:/run/ovn/ovnsb_db.sock' if ovn_vpc_single_host else ovn_vpc_remotes | replace('PORT', '16642') }}"
ovn_vpc_hypervisor_sb: "{{ ovn_vpc_sb | replace(':16642', ':6642') }}"

ovn_vpc_ovn_packages: >-
  {{ ['ovn-common', 'openvswitch-common']
     + (['ovn-central'] if ovn_vpc_is_central else [])
     + (['ovn-host', 'openvswitch-switch'] if ovn_vpc_is_hypervisor else []) }}
ovn_vpc_package_copy: /var/cache/ovn-vpc.deb

# The host reports its architecture, so that value must not lead to another directory.
ovn_vpc_machine: "{{ ansible_facts.architecture | regex_replace('[^a-z0-9_]', '') }}"
ovn_vpc_architecture: "{{ {'x86_64': 'amd64', 'aarch64': 'arm64'}[ovn_vpc_machine] | default(ovn_vpc_machine) }}"

# The version and the directory of the packages that "make ovn-debs" builds.
ovn_vpc_fixed_version: "{{ lookup('file', playbook_dir ~ '/../ovn/version') }}"
ovn_vpc_fixed_debs_dir: "{{ ovn_vpc_package_dir | realpath }}/ovn/{{ ovn_vpc_architecture }}"
ovn_vpc_has_fixed_debs: "{{ (ovn_vpc_fixed_debs_dir ~ '/ovn-host_' ~ ovn_vpc_fixed_version ~ '_' ~ ovn_vpc_architecture ~ '.deb') is file }}"

# Once the playbook has set up a host, only the role upgrade changes its version of OVN.
ovn_vpc_keeps_ovn: "{{ ansible_local.ovn_vpc is defined and preflight_host.ovn_version != '' }}"

# On a routed network, the agent's filter protects only its own host, which would forward the packets of guests to the other hosts.
# The addresses come from the inventory, not from facts: a host could lie, and --limit can leave a host out.
ovn_vpc_members: "{{ groups.central + groups.hypervisors }}"
ovn_vpc_host_addresses: >-
  {{ ((ovn_vpc_members | map('extract', hostvars) | map(attribute='ovn_vpc_address', default='') | list)
      + (ovn_vpc_members | map('extract', hostvars) | map(attribute='ovn_vpc_tunnel_address', default='') | list)
      + (ovn_vpc_members | map('extract', hostvars) | map(attribute='ansible_host', default='') | list))
     | map('string') | map('split', '/') | map('first') | list }}
ovn_vpc_blocked_addresses: >-
  {{ ovn_vpc_host_addresses + ovn_vpc_trusted_addresses if ovn_vpc_external_mode == 'routed' and not ovn_vpc_single_host else [] }}

# Without vpcs, a network with private addresses would be closed to tenants.
ovn_vpc_external_spec: >-
  {{ {'vpcs': ['*']} | combine(ovn_vpc_external_network | blocking(ovn_vpc_blocked_addresses), {
       'mode': 'routed' if ovn_vpc_external_mode == 'routed' else 'bridged',
       'physicalNetwork': 'physnet1',
       'chassis': ovn_vpc_gateways}) }}
ovn_vpc_external_document: >-
  {{ {'apiVersion': 'ovn-vpc/v1', 'kind': 'ExternalNetwork', 'metadata': {'name': 'public'}, 'spec': ovn_vpc_external_spec} | to_nice_yaml }}

# The host keeps these values in /etc/ansible/facts.d/ovn_vpc.fact. A later run may add keys, but not change their values.
ovn_vpc_identity: >-
  {{ {'name': inventory_hostname, 'ovn_vpc_single_host': ovn_vpc_single_host}
     | combine({'central': ovn_vpc_address} if ovn_vpc_is_central else {})
     | combine({'hypervisors': ovn_vpc_datapath} if ovn_vpc_is_hypervisor else {}) }}
