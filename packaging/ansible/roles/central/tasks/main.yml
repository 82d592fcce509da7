---
# ovsdb-server would take a backup that was copied only in part for an empty database.
# The file of a running database is not a backup, and can end in a record that is being written.
- name: Check that the restored backup is complete
  ansible.builtin.shell: |
    if ! systemctl is-active --quiet ovn-ovsdb-server-nb && ! ovsdb-tool show-log /var/lib/ovn/ovnnb_db.db >/dev/null; then
      echo "/var/lib/ovn/ovnnb_db.db is damaged. Copy the backup again, or take an older one." >&2
      exit 1
    fi
  when: preflight_host.nb.kind == 'standalone'
  changed_when: false

- name: Create or join the clusters
  ansible.builtin.shell: "{{ lookup('template', 'create-member.sh.j2') }}"  # noqa: command-instead-of-shell
  loop: "{{ central_databases | list }}"
  when: central_is_clustered and preflight_host[item].kind != 'clustered'
  changed_when: true

- name: Configure the databases and ovn-northd
  ansible.builtin.template:
    src: ovn-central.j2
    dest: /etc/default/ovn-central
    mode: "644"
  when: not ovn_vpc_single_host

- name: Start the databases and ovn-northd
  ansible.builtin.systemd:
    name: "{{ item }}"
    enabled: "{{ true if item == 'ovn-central' else omit }}"
    state: started
  loop: [ovn-central, ovn-ovsdb-server-nb, ovn-ovsdb-server-sb, ovn-northd]

- name: Wait until the local databases work
  ansible.builtin.command: ovsdb-client --timeout 120 wait unix:/run/ovn/ovn{{ item }}_db.sock {{ central_databases[item].name }} connected
  loop: "{{ central_databases | list }}"
  changed_when: false
  check_mode: false

# The member of a node that is down would look like that of a replaced node.
- name: Remove the members of replaced nodes
  ansible.builtin.include_tasks: members.yml
  loop: "{{ central_databases | list }}"
  when: central_is_clustered and not ovn_vpc_absent_central

# The databases hold their listeners, so one node sets them for all. ovn-northd and large
# hypervisors are silent while they compute, for longer than the default probe of 5 seconds.
- name: Open the ports of the databases
  ansible.builtin.shell: |
    set -eu
    ctl="ovn-{{ item }}ctl --timeout 60 --no-leader-only"
    if [ -z "$($ctl get-connection)" ]; then
      $ctl --inactivity-probe=60000 set-connection {{ central_databases[item].listeners }}
      {{ '$ctl set NB_Global . options:northd_probe_interval=60000' if item == 'nb' else '' }}
      echo opened
    fi
  loop: "{{ central_databases | list }}"
  when: not ovn_vpc_single_host and inventory_hostname == ovn_vpc_first_central
  register: central_listeners
  changed_when: "'opened' in central_listeners.stdout"
