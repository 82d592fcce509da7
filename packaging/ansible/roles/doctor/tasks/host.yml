---
- name: Wait until the local databases work
  ansible.builtin.command: ovsdb-client --timeout 120 wait unix:/run/ovn/ovn{{ item.key }}_db.sock {{ item.value }} connected
  loop: "{{ {'nb': 'OVN_Northbound', 'sb': 'OVN_Southbound'} | dict2items }}"
  when: ovn_vpc_is_central
  changed_when: false
  check_mode: false

# ovn_vpc_server_options may give the server a certificate for another name.
# The module uri of Debian 12's Ansible cannot use HTTPS with Debian 13's Python.
- name: Wait until the server is ready  # noqa: command-instead-of-module
  ansible.builtin.command: >-
    curl --fail --silent --show-error --insecure --noproxy * --max-time 10 {{ 'http' if ovn_vpc_single_host else 'https' }}://127.0.0.1:8443/readyz
  when: ovn_vpc_is_central
  register: doctor_server
  until: doctor_server is succeeded
  retries: 24
  changed_when: false
  check_mode: false

- name: Run ovn-vpc doctor --host
  ansible.builtin.command: ovn-vpc doctor --host
  when: ovn_vpc_is_hypervisor
  register: doctor_host
  until: doctor_host is succeeded
  retries: 18
  changed_when: false
  check_mode: false
