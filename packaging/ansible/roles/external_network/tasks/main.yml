---
- name: Apply the external network
  when: ovn_vpc_external_mode != 'none' and inventory_hostname == ovn_vpc_first_central
  block:
    # With an expectation, a tenant could otherwise keep the operator from blocking a prefix. The next task shows the violations.
    - name: Apply the external network
      ansible.builtin.command:
        cmd: ovn-vpc apply --manager ansible --override-expectations --timeout 2m -f - {{ '--dry-run' if ansible_check_mode else '' }}
        stdin: "{{ ovn_vpc_external_document }}"
      register: external_network_result
      changed_when: "'No changes' not in external_network_result.stdout"
      check_mode: false

    - name: Show the change and the traffic that it opens
      ansible.builtin.debug:
        msg: "{{ external_network_result.stdout_lines + external_network_result.stderr_lines }}"
      when: external_network_result is changed  # noqa: no-handler
