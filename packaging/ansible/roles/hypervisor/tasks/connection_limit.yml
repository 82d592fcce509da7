---
# The limit is a column of the Datapath row, so Open vSwitch restores it at boot.
# ovn-controller creates that row soon after its first start, and never changes that column.
- name: Read the default limit of the connection tracking zones
  ansible.builtin.command: ovs-vsctl --timeout 60 list-zone-limits {{ hypervisor_datapath_type }}
  register: hypervisor_zone_limits
  until: hypervisor_zone_limits is succeeded
  retries: 60
  delay: 1
  changed_when: false
  check_mode: false

- name: Set the default limit of the connection tracking zones
  ansible.builtin.command: ovs-vsctl --timeout 60 set-zone-limit {{ hypervisor_datapath_type }} default {{ ovn_vpc_connection_limit | int }}
  when:
    - ovn_vpc_connection_limit | int != 0
    - ovn_vpc_connection_limit | int != hypervisor_present_limit | int
  changed_when: true

- name: Remove the default limit of the connection tracking zones
  ansible.builtin.command: ovs-vsctl --timeout 60 del-zone-limit {{ hypervisor_datapath_type }} default
  when:
    - ovn_vpc_connection_limit | int == 0
    - hypervisor_present_limit | int != 0
  changed_when: true
