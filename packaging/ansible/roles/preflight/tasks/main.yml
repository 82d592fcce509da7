---
# This comes before the first answer of a host, which could otherwise override any variable.
- name: Check that the hosts cannot override the inventory
  ansible.builtin.fail:
    msg: >-
      Ansible would let the facts of a host override the inventory.
      Run the playbook in the top directory of the clone, which has ansible.cfg, or set ANSIBLE_INJECT_FACT_VARS=false.
  when: lookup('config', 'INJECT_FACTS_AS_VARS')

- name: Check the inventory
  ansible.builtin.import_tasks: inventory.yml

- name: Check the hosts
  ansible.builtin.import_tasks: host.yml

- name: Check the registered hypervisors
  ansible.builtin.import_tasks: chassis.yml
  when: ovn_vpc_is_central and not ovn_vpc_single_host and not ovn_vpc_cut_off_hypervisors | bool

- name: Check the package
  ansible.builtin.import_tasks: package.yml

- name: Check the tokens
  ansible.builtin.import_tasks: tokens.yml
  when: ovn_vpc_is_central

- name: Check the packages of OVN
  ansible.builtin.import_tasks: ovn.yml

- name: Check the external network
  ansible.builtin.import_tasks: network.yml
