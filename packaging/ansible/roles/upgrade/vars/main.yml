---
# While one central node is down, a restart of another member would stop the cluster. A later run catches up.
upgrade_must_keep_databases: "{{ ovn_vpc_is_central and ovn_vpc_absent_central | length > 0 }}"
upgrade_units: >-
  {{ (['ovn-central'] if ovn_vpc_is_central and not upgrade_must_keep_databases else [])
     + (['ovn-vpc-server'] if ovn_vpc_is_central else [])
     + (['ovn-host', 'ovn-vpc-agent'] if ovn_vpc_is_hypervisor else []) }}
upgrade_has_new_package: "{{ preflight_package.stdout == 'upgrade' }}"
upgrade_has_new_ovn: "{{ upgrade_ovn.changed }}"
# The record is on the control machine. Otherwise a compromised host could forge it, and end the operator's drain.
upgrade_drain_record: "{{ ovn_vpc_secrets_dir | expanduser }}/{{ inventory_hostname }}.drained"
upgrade_was_interrupted: "{{ upgrade_drain_record is exists }}"
upgrade_disturbs_gateways: >-
  {{ upgrade_has_new_package or upgrade_has_new_ovn or upgrade_was_interrupted or 'ovn-host' in upgrade_outdated.stdout_lines }}

# The networks whose gateways can leave this host.
upgrade_networks: >-
  {{ (upgrade_all_networks.stdout | from_json)['items'] | selectattr('spec.chassis', 'contains', inventory_hostname)
     | selectattr('spec.chassis.1', 'defined') | list }}

# A host that the operator has drained stays drained.
upgrade_was_drained: >-
  {{ upgrade_networks | map(attribute='status.drains', default=[]) | flatten
     | selectattr('chassis', 'eq', inventory_hostname) | selectattr('reason', 'eq', 'maintenance') | list | length > 0 }}
upgrade_needs_drain: "{{ upgrade_disturbs_gateways and upgrade_networks | length > 0 and (upgrade_was_interrupted or not upgrade_was_drained) }}"

# "--wait hv" would also wait for a gateway chassis that --limit leaves out because it is down.
upgrade_wait: "{{ 'sb' if ovn_vpc_gateways | difference(ansible_play_hosts_all) else 'hv' }}"
