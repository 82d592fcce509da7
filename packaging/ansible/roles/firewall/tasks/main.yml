---
- name: Write the firewall rules
  ansible.builtin.template:
    src: firewall.nft.j2
    dest: /etc/ovn-vpc/firewall.nft
    mode: "644"
    validate: /usr/sbin/nft --check --file %s
  register: firewall_rules

# Debian's file starts with "flush ruleset". nft loads a file in one transaction, so the rules are never missing.
# With a wildcard, the file still loads after ovn-vpc was removed.
- name: Include the rules in /etc/nftables.conf
  ansible.builtin.lineinfile:
    path: /etc/nftables.conf
    line: include "/etc/ovn-vpc/*.nft"
    create: true
    mode: "755"

- name: Install the firewall's unit
  ansible.builtin.copy:
    src: systemd/
    dest: /etc/systemd/system/
    mode: "644"
    directory_mode: "755"
  register: firewall_unit

- name: Start the firewall
  ansible.builtin.systemd:
    name: ovn-vpc-firewall
    daemon_reload: "{{ firewall_unit.changed }}"
    enabled: true
    state: started

# A reload is atomic. It also restores rules that someone has deleted, or that an interrupted run did not load.
- name: Load the firewall rules
  ansible.builtin.systemd:
    name: ovn-vpc-firewall
    state: reloaded
  changed_when: firewall_rules is changed
