---
# The packages restart their services, so "apt upgrade" would interrupt the guests without a drain.
- name: Hold the packages of OVN
  ansible.builtin.dpkg_selections:
    name: "{{ item }}"
    selection: hold
  loop: "{{ ovn_vpc_ovn_packages }}"
