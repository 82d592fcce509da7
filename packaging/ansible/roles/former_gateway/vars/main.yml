---
# The hosts that still have the playbook's bridge br-ex, although they no longer need it.
former_gateway_hosts: >-
  {{ ansible_play_hosts | map('extract', hostvars) | selectattr('former_gateway_marks.stdout', 'defined')
     | selectattr('former_gateway_marks.stdout') | map(attribute='inventory_hostname') | list }}

# The operator may have added networks on physnet1, such as one on another VLAN.
former_gateway_networks: >-
  {{ (former_gateway_all_networks.stdout | from_json)['items'] | selectattr('spec.physicalNetwork', 'eq', 'physnet1') | list }}
former_gateway_needed_by: >-
  {{ (former_gateway_networks | selectattr('spec.chassis', 'contains', inventory_hostname) | list
      + former_gateway_networks | selectattr('spec.distributedFloatingIPs', 'defined') | selectattr('spec.distributedFloatingIPs') | list)
     | map(attribute='metadata.name') | unique | list }}
