---
- name: Configure Open vSwitch, ovn-controller and the agent
  ansible.builtin.template:
    src: "{{ item | basename }}.j2"
    dest: "{{ item }}"
    mode: "644"
  loop:
    - /etc/openvswitch/system-id.conf
    - /etc/default/ovn-host
    - /etc/default/ovn-vpc-agent

- name: Start Open vSwitch
  ansible.builtin.systemd:
    name: openvswitch-switch
    enabled: true
    state: started

- name: Set up the bridges
  ansible.builtin.import_tasks: bridges.yml

- name: Configure ovn-controller
  ansible.builtin.import_tasks: settings.yml

- name: Start ovn-controller and the agent
  ansible.builtin.systemd:
    name: "{{ item }}"
    enabled: "{{ omit if item == 'ovn-controller' else true }}"
    state: started
  loop: [ovn-host, ovn-controller, ovn-vpc-agent]

# ovn-controller refuses a southbound cluster that was rebuilt, because its Raft index is lower than before.
# Each run does this, so that it also reaches a host that the restore has left out. It causes a full recompute, but interrupts no traffic.
- name: Let ovn-controller accept a rebuilt southbound cluster
  ansible.builtin.command: ovn-appctl --timeout 120 -t ovn-controller sb-cluster-state-reset
  when: groups.central | length > 1
  changed_when: false

- name: Limit the tracked connections
  ansible.builtin.import_tasks: connection_limit.yml

- name: Set up libvirt
  ansible.builtin.import_tasks: libvirt.yml
  when: ovn_vpc_libvirt | bool
