---
# A node that was reinstalled joins as a new member. Its old member would still count as a voter,
# so the next failure would stop the cluster.
- name: Read the members of {{ central_databases[item].name }}
  ansible.builtin.command: ovn-appctl --timeout 60 -t /run/ovn/ovn{{ item }}_db.ctl cluster/status {{ central_databases[item].name }}
  register: central_status
  changed_when: false
  check_mode: false

- name: Remove old members of {{ central_databases[item].name }}
  vars:
    members: "{{ central_status.stdout | regex_findall('(?m)^ +([0-9a-f]{4}) [(]') }}"
    statuses: "{{ groups.central | map('extract', hostvars, ['central_status', 'stdout']) | join('\n') }}"
    nodes: "{{ statuses | regex_findall('Server ID: ([0-9a-f]{4})') }}"
  ansible.builtin.command: ovn-appctl --timeout 60 -t /run/ovn/ovn{{ item }}_db.ctl cluster/kick {{ central_databases[item].name }} {{ member }}
  loop: "{{ members | difference(nodes) }}"
  loop_control:
    loop_var: member
  when: "'Role: leader' in central_status.stdout"
  changed_when: true
