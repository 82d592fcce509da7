---
# This comes first, because the checks fail while a hypervisor is down.
- name: Warn about the hypervisors that were left out
  vars:
    absent: "{{ groups.hypervisors | reject('in', ansible_play_hosts_all) | list }}"
  ansible.builtin.debug:
    msg:
      - "WARNING: this run has left out these hypervisors: {{ absent | join(', ') }}."
      - Their firewalls drop the tunnel packets of newer hypervisors, and still admit removed ones.
      - When those hosts are back, run the playbook again, without --limit.
  when: inventory_hostname == ovn_vpc_first_central and absent | length > 0

- name: Check each host
  ansible.builtin.import_tasks: host.yml

- name: Show the warnings of ovn-vpc doctor --host
  ansible.builtin.debug:
    msg: "{{ doctor_host.stdout_lines }}"
  when: ovn_vpc_is_hypervisor and 'warning' in doctor_host.stdout

- name: Check the installation
  when: inventory_hostname == ovn_vpc_first_central
  block:
    # The exit code 2 means that a check has failed, as it must while a central node is down.
    - name: Run ovn-vpc doctor
      ansible.builtin.command: ovn-vpc doctor
      register: doctor_installation
      failed_when: doctor_installation.rc not in ([0, 2] if ovn_vpc_absent_central else [0])
      until: doctor_installation is succeeded
      retries: 18
      changed_when: false
      check_mode: false

    - name: Show the result
      ansible.builtin.debug:
        msg: "{{ doctor_installation.stdout_lines }}"

    - name: Warn about the central node that was left out
      ansible.builtin.debug:
        msg:
          - "WARNING: this run has left out the central node {{ ovn_vpc_absent_central[0] }}."
          - "Until a run includes it, that node keeps its old tokens and firewall rules. Its server would accept a revoked token."
          - "To keep the majority, this run has not restarted the databases, upgraded OVN on a central node, or removed old members."
          - "The problems that ovn-vpc doctor reports above have not failed this run. Check that they concern only that node."
      when: ovn_vpc_absent_central | length > 0

- name: Check the security fixes of OVN
  ansible.builtin.import_tasks: security_fixes.yml
