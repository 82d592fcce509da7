---
- name: Check the inventory
  ansible.builtin.import_tasks: inventory.yml

- name: Check the hosts
  ansible.builtin.import_tasks: host.yml

- name: Check the package
  ansible.builtin.import_tasks: package.yml

- name: Check the external network
  ansible.builtin.import_tasks: network.yml
