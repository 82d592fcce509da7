---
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
