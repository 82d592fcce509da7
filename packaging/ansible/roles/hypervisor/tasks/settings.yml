---
- name: Read the version of ovn-controller
  ansible.builtin.command: ovn-controller --version
  register: hypervisor_version
  changed_when: false
  check_mode: false

- name: Read the settings of ovn-controller
  ansible.builtin.command: ovs-vsctl --timeout 60 --format json --columns external_ids list Open_vSwitch
  register: hypervisor_external_ids
  changed_when: false
  check_mode: false

- name: Change the settings of ovn-controller
  ansible.builtin.command:
    argv: [ovs-vsctl, --timeout, "60", set, Open_vSwitch, ., "external_ids:{{ item.key }}={{ item.value | string | to_json }}"]
  loop: "{{ hypervisor_settings | dict2items }}"
  when: hypervisor_present_settings[item.key] | default('') != item.value | string
  changed_when: true
