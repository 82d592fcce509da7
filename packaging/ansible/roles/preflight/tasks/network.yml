---
# A new host does not have the program yet.
- name: Validate ovn_vpc_external_network
  ansible.builtin.shell:
    cmd: |
      set -eu
      dir=$(mktemp -d -p /var/cache)
      trap 'rm -r "$dir"' EXIT
      dpkg-deb --extract {{ ovn_vpc_package_copy }} "$dir"
      "$dir/usr/bin/ovn-vpc" validate -f -
    stdin: "{{ ovn_vpc_external_document }}"
  when: ovn_vpc_external_mode != 'none' and inventory_hostname == ovn_vpc_first_central
  changed_when: false
  check_mode: false

- name: Check the masqueraded subnet
  vars:
    subnet: "{{ ovn_vpc_external_network.cidrs[0] }}"
    blocked: "{{ ovn_vpc_external_network.blockedPrefixes | default([]) | overlapping(subnet) }}"
    routed: "{{ preflight_host.subnets | overlapping(subnet) }}"
  ansible.builtin.fail:
    msg: "{{ subnet }} overlaps {{ (blocked + routed) | join(', ') }}. Choose a subnet outside blockedPrefixes and the host's networks."
  when: ovn_vpc_external_mode == 'masqueraded' and (blocked + routed) | length > 0

# The hosts must not change their bridges and filters for a network that the databases then reject.
- name: Compare with the running installation
  when: ovn_vpc_is_central and preflight_package.stdout != 'install'
  block:
    # This fails while the databases are stopped, as they are for a restore.
    - name: List the external networks
      ansible.builtin.command: ovn-vpc get externalnetworks --timeout 10s -o name
      register: preflight_networks
      failed_when: false
      changed_when: false
      check_mode: false

    - name: Check that the mode stays the same
      vars:
        old_mode: "{{ ansible_local.ovn_vpc.external_mode | default('none') }}"
      ansible.builtin.fail:
        msg: To change ovn_vpc_external_mode from {{ old_mode }}, first delete the ExternalNetwork public and its gateways. Reboot after the change.
      when:
        - old_mode not in ['none', ovn_vpc_external_mode]
        - preflight_networks.rc != 0 or 'externalnetwork/public' in preflight_networks.stdout_lines

    - name: Check that the external network can be applied
      ansible.builtin.command:
        cmd: ovn-vpc apply --manager ansible --override-expectations --timeout 2m --dry-run -f -
        stdin: "{{ ovn_vpc_external_document }}"
      when: ovn_vpc_external_mode != 'none' and preflight_networks.rc == 0
      changed_when: false
      check_mode: false
