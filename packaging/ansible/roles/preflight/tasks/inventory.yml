---
- name: Check the types of the settings
  vars:
    defaults: "{{ lookup('file', playbook_dir ~ '/roles/ovn_vpc/defaults/main.yml') | from_yaml }}"
    problems: "{{ lookup('template', 'type-problems.j2').splitlines() | map('trim') | select | list }}"
  ansible.builtin.fail:
    msg: "{{ problems }}"
  when: problems | length > 0

- name: Check the inventory
  vars:
    settings: "{{ lookup('file', playbook_dir ~ '/roles/ovn_vpc/defaults/main.yml') | from_yaml | list }}"
    derived: "{{ lookup('file', playbook_dir ~ '/roles/ovn_vpc/vars/main.yml') | from_yaml | list }}"
    unknown_settings: "{{ query('varnames', '^ovn_vpc_') | difference(settings + derived) }}"
    problems: "{{ lookup('template', 'inventory-problems.j2').splitlines() | map('trim') | select | list }}"
  ansible.builtin.fail:
    msg: "{{ problems }}"
  when: problems | length > 0
