---
# The role former_gateway removes only a bridge that the playbook has made. The old script shows that, but the next task replaces it.
- name: Mark the bridge of a former gateway chassis
  ansible.builtin.shell: |
    if grep -qs '^set_up_bridge br-ex ' /etc/ovn-vpc/bridges.sh; then
      ovs-vsctl --timeout 60 --if-exists set Bridge br-ex external_ids:ovn-vpc-playbook=br-ex
    fi
  when: ovn_vpc_host_mode == 'none'
  changed_when: false

# A unit of its own works with ifupdown, systemd-networkd and NetworkManager alike.
- name: Write the script of the bridges
  ansible.builtin.template:
    src: bridges.sh.j2
    dest: /etc/ovn-vpc/bridges.sh
    mode: "644"
  register: hypervisor_script

- name: Install the unit of the bridges
  ansible.builtin.copy:
    src: ovn-vpc-bridges.service
    dest: /etc/systemd/system/
    mode: "644"
  register: hypervisor_unit

# The script changes only what differs, so running it again interrupts nothing.
- name: Set up the bridges
  ansible.builtin.systemd:
    name: ovn-vpc-bridges
    daemon_reload: "{{ hypervisor_unit.changed }}"
    enabled: true
    state: restarted
  changed_when: hypervisor_script is changed or hypervisor_unit is changed
