---
- name: Look for an ovn-controller without the security fixes
  ansible.builtin.shell: dpkg --compare-versions "$(dpkg-query --show --showformat '${Version}' ovn-host)" lt {{ ovn_vpc_fixed_version | quote }}
  when: ovn_vpc_is_hypervisor
  register: doctor_unfixed
  failed_when: doctor_unfixed.rc > 1
  changed_when: false
  check_mode: false

- name: Warn about the hypervisors without the security fixes
  vars:
    unfixed: >-
      {{ groups.hypervisors | select('in', ansible_play_hosts) | map('extract', hostvars)
         | selectattr('doctor_unfixed.rc', 'eq', 0) | map(attribute='inventory_hostname') | list }}
  ansible.builtin.debug:
    msg:
      - "WARNING: a guest can read the memory of ovn-controller on these hypervisors: {{ unfixed | join(', ') }}."
      - Run make ovn-debs, and then run the playbook with -e ovn_vpc_upgrade_ovn=true.
      - That interrupts the guests of each host for some seconds. See Upgrade OVN in docs/how-to/upgrade.md.
  when: inventory_hostname == ovn_vpc_first_central and unfixed | length > 0
