---
# Unlike ovn-sbctl, this works without a majority. It fails on a new node, and while the databases are stopped for a restore.
- name: List the registered hypervisors
  ansible.builtin.command: >-
    ovsdb-client --timeout 30 query unix:/run/ovn/ovnsb_db.sock
    '["OVN_Southbound", {"op": "select", "table": "Chassis", "where": [], "columns": ["name"]}]'
  register: preflight_chassis
  failed_when: false
  changed_when: false
  check_mode: false

- name: Check that the inventory has all registered hypervisors
  vars:
    missing: "{{ (preflight_chassis.stdout | from_json)[0].rows | map(attribute='name') | difference(groups.hypervisors) }}"
  ansible.builtin.fail:
    msg: >-
      The firewalls would cut off {{ missing | join(', ') }}, which OVN knows but the group hypervisors lacks.
      Correct the inventory, or see Remove a hypervisor in docs/how-to/hypervisors.md.
      To cut such hosts off, add -e ovn_vpc_cut_off_hypervisors=true.
  when:
    - preflight_chassis.rc == 0
    - missing | length > 0
