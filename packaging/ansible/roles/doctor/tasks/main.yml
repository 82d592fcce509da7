---
- name: Check each host
  ansible.builtin.import_tasks: host.yml

- name: Show the warnings of ovn-vpc doctor --host
  ansible.builtin.debug:
    msg: "{{ doctor_host.stdout_lines }}"
  when: ovn_vpc_is_hypervisor and 'warning' in doctor_host.stdout

- name: Check the installation
  when: inventory_hostname == ovn_vpc_first_central
  block:
    - name: Run ovn-vpc doctor
      ansible.builtin.command: ovn-vpc doctor
      register: doctor_installation
      until: doctor_installation is succeeded
      retries: 18
      changed_when: false
      check_mode: false

    - name: Show the result
      ansible.builtin.debug:
        msg: "{{ doctor_installation.stdout_lines }}"
