---
# With sudo, Ansible warns if it has to create its temporary directory.
- name: Create the directories of Ansible
  ansible.builtin.file:
    path: "{{ item.key }}"
    state: directory
    mode: "{{ item.value }}"
  loop: "{{ {'/etc/ansible/facts.d': '755', '/root/.ansible/tmp': '700'} | dict2items }}"

- name: Offer the fixed packages of OVN to apt
  ansible.builtin.import_tasks: ovn_source.yml
  when: ovn_vpc_has_fixed_debs

- name: Prefer the fixed packages on a new host
  ansible.builtin.import_tasks: ovn_pin.yml
  when: not ovn_vpc_keeps_ovn

# OVN's packages have rules for logrotate, but do not depend on it.
- name: Install Open vSwitch and the tools
  ansible.builtin.apt:
    name: "{{ ovn_vpc_ovn_packages | reject('match', 'ovn-') | list + ['nftables', 'ethtool', 'curl', 'logrotate', 'libjemalloc2'] }}"
    install_recommends: false
    # A new image can have package lists that are recent but empty, so there is no cache_valid_time.
    update_cache: true
    # Debian would start the services at once, and create standalone databases.
    policy_rc_d: 101

# A new host gets the newest OVN, even if "make demo" has left Debian's packages there.
# A host that gets another role needs the package for that role in the version that the host runs.
- name: Install OVN
  vars:
    version: "{{ '=' ~ preflight_host.ovn_version if ovn_vpc_keeps_ovn else '' }}"
  ansible.builtin.apt:
    name: "{{ ovn_vpc_ovn_packages | select('match', 'ovn-') | product([version]) | map('join') | list }}"
    state: "{{ 'present' if ovn_vpc_keeps_ovn else 'latest' }}"
    install_recommends: false
    policy_rc_d: 101

- name: Choose the allocator of OVN's daemons
  ansible.builtin.import_tasks: allocator.yml

# A host with this file keeps its version of OVN. If the file came before the installation,
# a run that failed in between could leave Debian's plain OVN in place.
- name: Record that the playbook manages this host
  ansible.builtin.copy:
    content: "{{ {'identity': ovn_vpc_identity, 'external_mode': ovn_vpc_external_mode} | to_nice_json }}\n"
    dest: /etc/ansible/facts.d/ovn_vpc.fact
    mode: "644"

# The installation above has not started this timer, which would then wait for a reboot.
- name: Rotate the logs
  ansible.builtin.systemd:
    name: logrotate.timer
    enabled: true
    state: started

- name: Hold the packages of OVN
  ansible.builtin.import_tasks: hold.yml

- name: Install ovn-vpc
  ansible.builtin.apt:
    deb: "{{ ovn_vpc_package_copy }}"
  when: preflight_package.stdout == 'install'
