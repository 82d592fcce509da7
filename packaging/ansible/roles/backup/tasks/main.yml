---
# The server may see the age of the backups, but only root can read them.
- name: Create the directory of the backups
  ansible.builtin.file:
    path: /var/backups/ovn-vpc
    state: directory
    mode: "755"

- name: Install the script of the backups
  ansible.builtin.copy:
    src: backup.sh
    dest: /etc/ovn-vpc/backup.sh
    mode: "644"

- name: Install the units of the backups
  ansible.builtin.template:
    src: "{{ item }}.j2"
    dest: /etc/systemd/system/{{ item }}
    mode: "644"
  loop: [ovn-vpc-backup.service, ovn-vpc-backup.timer]
  register: backup_units

- name: Start the timer of the backups
  ansible.builtin.systemd:
    name: ovn-vpc-backup.timer
    daemon_reload: "{{ backup_units.changed }}"
    enabled: true
    state: started

# The module systemd would start the service in each run.
- name: Make the first backup  # noqa: command-instead-of-module
  ansible.builtin.command:
    cmd: systemctl start ovn-vpc-backup.service
    creates: /var/backups/ovn-vpc/latest
