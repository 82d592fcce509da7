---
# Installs OVN and ovn-vpc on Debian 13. Run it again after each change of the inventory, and to upgrade:
#
#     make deb ovn-debs
#     ansible-playbook -i INVENTORY packaging/ansible/site.yml
#
# Run both commands in the top directory of the clone, because the playbook needs its ansible.cfg.
# Start from a file in inventories/. roles/ovn_vpc/defaults/main.yml lists all settings.
#
# The play "Restart and upgrade" takes one host at a time. The other plays write files, change settings and
# start what is stopped, on all hosts at once.

- name: Check the inventory and the hosts
  hosts: central:hypervisors
  gather_facts: false
  any_errors_fatal: true
  become: true
  roles: [ovn_vpc, preflight]

- name: Prepare the hosts
  hosts: central:hypervisors
  gather_facts: false
  any_errors_fatal: true
  become: true
  roles:
    - ovn_vpc
    - secrets
    - packages
    - firewall
    - role: certificates
      when: not ovn_vpc_single_host

- name: Set up the central nodes
  hosts: central
  gather_facts: false
  any_errors_fatal: true
  become: true
  roles: [ovn_vpc, central, server, backup]

- name: Set up the hypervisors
  hosts: hypervisors
  gather_facts: false
  any_errors_fatal: true
  become: true
  roles: [ovn_vpc, hypervisor]

# The next play checks each host, and would stop at the unused uplink of a former gateway chassis.
- name: Disconnect former gateway chassis
  hosts: central:hypervisors
  gather_facts: false
  any_errors_fatal: true
  become: true
  roles: [ovn_vpc, former_gateway]

- name: Restart and upgrade, one host at a time
  hosts: central:hypervisors
  gather_facts: false
  serial: 1
  become: true
  roles: [ovn_vpc, upgrade]

- name: Apply the external network and check the installation
  hosts: central:hypervisors
  gather_facts: false
  any_errors_fatal: true
  become: true
  roles: [ovn_vpc, external_network, doctor]
